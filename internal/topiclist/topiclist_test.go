package topiclist_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/internal/topiclist"
)

func TestCompile(t *testing.T) {
	for list, want := range map[string][]string{
		"": {}, "[]": {}, "a": {"a"}, "a|b": {"a", "b"}, " [ a , b1 ] ": {"a", "b1"}, "b[0-9]": {"b1"}, "[ab][0-9]": {"b1"},
	} {
		re, err := topiclist.Compile(list)
		require.NoError(t, err, list)
		require.Equal(t, want, slices.DeleteFunc([]string{"a", "b", "ab", "b1"}, func(s string) bool { return !re.MatchString(s) }), list)
	}
	_, err := topiclist.Compile("(?!a).*")
	require.Error(t, err)
}

func TestAppend(t *testing.T) {
	for list, want := range map[string]string{
		"": `[x\.y]`, "[]": `[x\.y]`, "a,b": `[a,b,x\.y]`, " [a,b] ": `[a,b,x\.y]`, "b[0-9]": "", "[ab]-[cd]": "",
	} {
		require.Equal(t, want, topiclist.Append(list, "x.y"))
	}
}
