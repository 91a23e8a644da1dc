package quorum

import (
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

var (
	errDead   = errors.New("dead")
	errSilent = errors.New("no answer yet")
)

// oracleRead returns the sentinel that a failed read may report. It tries every possibility for the unresponsive zones:
// if the bytes were committed, a quorum has them, and a zone that reports them missing is not part of it.
func oracleRead(errs []error, quorum int) error {
	silent, corrupt, short := 0, 0, 0
	for _, err := range errs {
		switch err {
		case errDead, errSilent: //nolint:errorlint // The inputs are bare sentinels.
			silent++
		case backends.ErrChecksum:
			corrupt++
		case backends.ErrRange:
			short++
		}
	}
	for hold := range silent + 1 {
		if corrupt+hold >= quorum && hold > 0 {
			return nil // committed, and a silent zone has a replica
		}
	}
	switch {
	case corrupt > 0 && silent > 0:
		return nil // a silent zone may have an intact replica, even if it was never committed
	case corrupt > 0:
		return backends.ErrChecksum
	case short > 0:
		return backends.ErrRange
	}
	return backends.ErrNotFound
}

// Every combination of errors and silent zones, for every quorum.
func TestReadFailure(t *testing.T) {
	claims := []error{backends.ErrNotFound, backends.ErrRange, backends.ErrChecksum, backends.ErrDenied,
		backends.ErrThrottled}
	results := []error{backends.ErrNotFound, backends.ErrRange, backends.ErrChecksum, errDead, errSilent}
	for n := 1; n <= 6; n++ {
		for errs := range combinations(n, results...) {
			for quorum := n/2 + 1; quorum <= n; quorum++ {
				responses := slices.DeleteFunc(slices.Clone(errs), func(err error) bool { return errors.Is(err, errSilent) })
				want, err := oracleRead(errs, quorum), readFailure("read x", responses, n, quorum)
				isWrong := func(claim error) bool { return errors.Is(err, claim) != errors.Is(claim, want) }
				require.False(t, slices.ContainsFunc(claims, isWrong), "%v, quorum %d: %v", errs, quorum, err)
			}
		}
	}
}

func TestReadFailureOfAll(t *testing.T) {
	for _, sentinel := range []error{backends.ErrDenied, backends.ErrThrottled} {
		require.ErrorIs(t, readFailure("read x", []error{sentinel, sentinel}, 2, 2), sentinel)
		require.NotErrorIs(t, readFailure("read x", []error{sentinel, errDead}, 2, 2), sentinel)
	}
}

func TestInAll(t *testing.T) {
	names := []string{"a", "b", "c", "d", "a"}
	lists := [][]string{{"d", "a", "c", "a"}, {"a", "b", "d"}, {"a", "a", "d", "x"}}
	require.Equal(t, []string{"a", "d", "a"}, inAll(names, lists))
	require.Nil(t, inAll(names, [][]string{names, nil, names}))
}
