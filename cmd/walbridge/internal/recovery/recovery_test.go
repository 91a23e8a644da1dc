package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/restore"
)

func TestOpenTransactionFailsRestoreButNotExport(t *testing.T) {
	for _, allow := range []bool{false, true} {
		r, err := (&Report{Partitions: []restore.Result{{OpenTransactions: []int64{17}}}}).finish(nil, allow)
		require.NoError(t, err)
		require.Equal(t, allow, r.OK)
	}
}
