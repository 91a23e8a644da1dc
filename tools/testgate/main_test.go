package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	event := func(action, test string) string {
		return fmt.Sprintf(`{"Action":"run","Package":"p","Test":%q}{"Action":%q,"Package":"p","Test":%[1]q}`, test, action)
	}
	pass := event("pass", "TestA")
	for name, tc := range map[string]struct{ report, run, want string }{
		"pass":                      {pass, "", "<nil>"},
		"allowed skip":              {pass + event("skip", "TestOptional"), "", "<nil>"},
		"other skip":                {pass + event("skip", "TestB"), "", "unexpected skip of p.TestB"},
		"requested test skipped":    {pass + event("skip", "TestOptional"), "Test", "unexpected skip"},
		"requested subtest skipped": {event("skip", "TestA/Optional") + pass, "TestA/Optional", "no test ran"},
		"no subtest matches":        {pass, "TestA/typo", "no test ran"},
		"subtest with a space":      {event("pass", "TestA/b_c/d") + pass, "A$/b c", "<nil>"},
		"one alternative is a typo": {pass, "TestA|typo", `no test ran with RUN="typo"`},
		"separators in a group":     {pass, "Test(A|B)[|/]?", "<nil>"},
		"empty report":              {"", "", "no test ran"},
		"truncated report":          {pass + "{", "", "parse test report"},
	} {
		err := check(strings.NewReader(tc.report), "# comment\n\nOptional$\n", tc.run)
		if !strings.Contains(fmt.Sprint(err), tc.want) {
			t.Errorf("%s: got %v, want %q", name, err, tc.want)
		}
	}
}
