package relay_test

import (
	"crypto/tls"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/testca"
	"github.com/walbridge/walbridge/server/relay/relaytest"
)

func TestTLS(t *testing.T) {
	// withTLS issues "CN=broker" certificates from one CA. The follower's is valid for followerIP.
	withTLS := func(subjects *regexp.Regexp, followerIP string) func(*relaytest.Options) {
		return func(o *relaytest.Options) {
			ca := testca.New(t)
			certificates := map[string]tls.Certificate{
				"127.0.0.1": ca.Issue(t, "broker", "127.0.0.1").TLS,
				"127.0.0.2": ca.Issue(t, "broker", followerIP).TLS,
			}
			o.Subjects, o.TLS = subjects, func(ip string) *tls.Config {
				return &tls.Config{Certificates: []tls.Certificate{certificates[ip]}, ClientCAs: ca.Pool()}
			}
		}
	}
	requireRelayed := func(t *testing.T, f *fixture) {
		for range 10 {
			require.Equal(t, fetchBytes, f.fetchNext())
		}
	}
	runCluster(t, "any subject", requireRelayed, withTLS(nil, "127.0.0.2"))
	runCluster(t, "matching subject", requireRelayed, withTLS(regexp.MustCompile("^CN=broker$"), "127.0.0.2"))
	runCluster(t, "wrong subject", func(_ *testing.T, f *fixture) {
		f.requireFallback("relay.peer_subjects")
	}, withTLS(regexp.MustCompile("^CN=other$"), "127.0.0.2"))
	runCluster(t, "wrong host", func(_ *testing.T, f *fixture) {
		f.requireFallback("certificate of the daemon of broker 2")
	}, withTLS(nil, "127.0.0.9"))
}
