package s3_test

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The example policies grant, or deny outside the gateway endpoint, exactly the required actions.
func TestPolicies(t *testing.T) {
	for file, want := range map[string][]string{
		"policy-express.json": {"s3express:CreateSession"},
		"policy-s3.json":      {"s3:DeleteObject", "s3:GetObject", "s3:ListBucket", "s3:PutObject"},
		"policy-require-endpoint.json": {
			"s3:DeleteObject", "s3:GetObject", "s3:ListBucket", "s3:PutObject", "s3express:CreateSession",
		},
		"policy-doctor.json": {
			"ec2:DescribeManagedPrefixLists", "ec2:DescribeRouteTables",
			"s3:GetBucketVersioning", "s3:GetLifecycleConfiguration", "s3express:GetLifecycleConfiguration",
		},
	} {
		text, err := os.ReadFile(filepath.Join("..", "..", "deploy", "aws", file))
		if err != nil {
			t.Fatal(err)
		}
		var policy struct {
			Statement []struct {
				Effect           string
				Action, Resource any
				Condition        struct{ StringNotEquals map[string]string }
			}
		}
		if err := json.Unmarshal(text, &policy); err != nil {
			t.Errorf("%s: %v", file, err)
			continue
		}
		got := map[string]bool{}
		for _, s := range policy.Statement {
			mustDeny := file == "policy-require-endpoint.json"
			require.Equal(t, map[bool]string{false: "Allow", true: "Deny"}[mustDeny], s.Effect, file)
			require.Equal(t, mustDeny, s.Condition.StringNotEquals["aws:SourceVpce"] != "", file)
			for _, action := range words(s.Action) {
				// EC2's Describe actions do not support resource-level permissions.
				needsWildcard := strings.HasPrefix(action, "ec2:Describe")
				require.Equal(t, needsWildcard, slices.Contains(words(s.Resource), "*"), action)
				got[action] = true
			}
		}
		if actions := slices.Sorted(maps.Keys(got)); !slices.Equal(actions, want) {
			t.Errorf("%s grants %s, want %s", file, strings.Join(actions, " "), strings.Join(want, " "))
		}
	}
}

// words returns the strings of a value that is one string or a list of them.
func words(v any) (words []string) {
	switch v := v.(type) {
	case string:
		return []string{v}
	case []any:
		for _, w := range v {
			if s, ok := w.(string); ok {
				words = append(words, s)
			}
		}
	}
	return words
}
