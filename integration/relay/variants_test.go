//go:build integration

package relay_test

import (
	"encoding/pem"
	"fmt"
	"maps"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/dns/dnsmessage"
	"google.golang.org/protobuf/proto"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/netns"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/testca"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// interBroker is the prefix of the inter-broker listener's properties. The listener for clients has another keystore.
const interBroker = "listener.name.brokers."

// TestClusterVariants runs the relay on clusters that Kafka accepts, without any TLS setting for Walbridge. As with a
// ClusterIP service, brokers advertise an address that they do not listen on. As behind NAT or on a multi-homed host,
// their connections come from yet another address.
func TestClusterVariants(t *testing.T) {
	t.Run("SSL, a key format and principal per broker, CN only, slow DNS", func(t *testing.T) {
		if !netns.Supported() { // The test binds port 53 and creates a mount namespace.
			t.Skip(netns.ErrUnsupported)
		}
		ca := testca.New(t)
		hosts := map[string]string{"b1.test": "127.0.1.2", "b2.test": "127.0.2.2", "b3.test": "127.0.3.2"}
		resolvConf, hostsFile := startDNS(t, hosts, 40*time.Millisecond)
		brokers := fixture.Security{CA: ca}.Kafka(t)
		brokers.Options = []string{"-Djdk.net.hosts.file=" + hostsFile}
		maps.Copy(brokers.Properties, map[string]string{
			"num.replica.fetchers":  "8",
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			// The controller listener is PLAINTEXT.
			"super.users": "User:ANONYMOUS;User:CN=broker;User:CN=b1.test;User:CN=b2.test;User:CN=b3.test",
		})
		certificates := map[int]testca.Certificate{}
		c := startVariant(t, 3, brokers, func(z *testbed.Zone) error {
			b := z.Broker
			b.Hostname = fmt.Sprintf("b%d.test", b.ID)
			certificates[b.ID] = ca.Issue(t, b.Hostname)
			maps.Copy(b.Properties, keystoreFormats[b.ID-1](t, certificates[b.ID]))
			if err := z.Daemon.Stop(t.Context()); err != nil {
				return err
			}
			return z.Daemon.Launch("unshare", "--mount", "sh", "-c",
				`mount --bind "$0" /etc/resolv.conf && exec "$@"`, resolvConf)
		})
		c.requireAllRelayed(t, 8)

		for _, z := range c.Zones {
			status, certificate := relayStatus(t, z), certificates[z.Broker.ID]
			require.Equal(t, "CN="+z.Broker.Hostname, status.GetAuthentication().GetSubject())
			encoded, err := proto.Marshal(status)
			require.NoError(t, err)
			output := string(encoded) + fixture.ReadFile(t, z.Daemon.LogFile()) + fixture.ReadFile(t, z.Broker.LogFile())
			key, _ := pem.Decode(certificate.KeyPEM)
			require.False(t, strings.Contains(output, string(key.Bytes)) || strings.Contains(output, "private_key"))
		}
	})

	t.Run("SASL_SSL, one serverAuth certificate for another host, no endpoint identification", func(t *testing.T) {
		ca := testca.New(t)
		shared := ca.IssueServerOnly(t, "kafka", "elsewhere.test")
		brokers := fixture.Security{CA: ca, Mechanism: "PLAIN"}.Kafka(t)
		brokers.Properties["ssl.endpoint.identification.algorithm"] = ""
		brokers.Properties[interBroker+"ssl.keystore.location"] = fixture.TempFile(t, shared.KeyPEM, shared.CertPEM)
		startVariant(t, 2, brokers, nil).requireAllRelayed(t, 1)
	})
}

// keystoreFormats write a certificate in different formats, and return the broker properties for it.
var keystoreFormats = []func(*testing.T, testca.Certificate) map[string]string{
	func(t *testing.T, c testca.Certificate) map[string]string {
		key, _ := pem.Decode(c.KeyPEM)
		secrets := fixture.TempFile(t, "password="+storePassword)
		return map[string]string{
			"config.providers":                    "file",
			"config.providers.file.class":         "org.apache.kafka.common.config.provider.FileConfigProvider",
			interBroker + "ssl.keystore.type":     "JKS",
			interBroker + "ssl.keystore.location": writeJKS(t, c.TLS.Leaf, key.Bytes),
			interBroker + "ssl.keystore.password": "${file:" + secrets + ":password}",
		}
	},
	func(t *testing.T, c testca.Certificate) map[string]string {
		store, err := pkcs12.Modern2023.Encode(c.TLS.PrivateKey, c.TLS.Leaf, nil, storePassword)
		require.NoError(t, err)
		return map[string]string{
			interBroker + "ssl.keystore.type":     "PKCS12",
			interBroker + "ssl.keystore.location": fixture.TempFile(t, store),
			interBroker + "ssl.keystore.password": storePassword,
		}
	},
	func(t *testing.T, c testca.Certificate) map[string]string {
		encrypted := fixture.Run(t, "openssl", "pkcs8", "-topk8", "-v1", "PBE-SHA1-3DES",
			"-in", fixture.TempFile(t, c.KeyPEM), "-passout", "pass:"+storePassword)
		return map[string]string{
			interBroker + "ssl.keystore.location": fixture.TempFile(t, []byte(encrypted), c.CertPEM),
			interBroker + "ssl.key.password":      storePassword,
		}
	},
}

func startVariant(t *testing.T, zones int, brokers kafka.Config, prepare func(*testbed.Zone) error) cluster {
	brokers.Heap, brokers.Properties = "384m", withShortCooldown(brokers.Properties)
	return startCluster(t, testbed.Config{
		Zones: zones, Kafka: brokers, Prepare: prepare, SourceNAT: true, RelayAll: true, FreeRequests: true,
	})
}

// requireAllRelayed enables the relay under load, and checks that all fetchers of all brokers use the buckets.
func (c cluster) requireAllRelayed(t *testing.T, fetchers int) {
	partitions := fetchers * len(c.Zones) // One for each fetcher of each leader.
	require.NoError(t, c.CreateTopic(t.Context(), "events", partitions, nil))
	w := c.produce(t, load.SteadyConfig{Topic: "events", Partitions: partitions, Producers: 2, Rate: 50, Bytes: 4000})
	w.awaitAcks(t, 100)
	start := time.Now()
	require.NoError(t, c.SetRelay(t.Context(), true))
	for _, z := range c.Zones {
		c.awaitPeers(t, z, "all fetchers are relayed", func(p *walbridgev1.RelayPeer) bool {
			return int(p.GetFetchers()) == fetchers
		})
	}
	fixture.WallClockBound(t, "time until all fetchers are relayed", time.Since(start), 10*time.Second)
	for _, z := range c.Zones {
		c.awaitPeers(t, z, "followers read from the buckets", func(p *walbridgev1.RelayPeer) bool {
			return p.GetStoredBytes() > 0
		})
	}
	w.verify(t)
	require.NoError(t, w.Err())
	c.checkReplication(t)
	require.Empty(t, c.brokerLogLines(t, "Failed authentication"), "certificate probes must not appear as failures")
}

// startDNS serves the IPv4 addresses of hosts with a delay. It returns a resolv.conf for that server, and a hosts file
// with the same names for the JVM, which caches them anyway.
func startDNS(t *testing.T, hosts map[string]string, delay time.Duration) (resolvConf, hostsFile string) {
	pid := os.Getpid() // resolv.conf has no port, so concurrent runs need different addresses.
	ip := net.IPv4(127, 53, byte(pid>>8), byte(pid)).String()
	server, err := net.ListenPacket("udp", ip+":53")
	require.NoError(t, err)
	t.Cleanup(func() { _ = server.Close() })
	go func() {
		for query := make([]byte, 1500); ; {
			n, from, readErr := server.ReadFrom(query)
			if readErr != nil {
				return
			}
			var m dnsmessage.Message
			if m.Unpack(query[:n]) != nil || len(m.Questions) != 1 {
				continue
			}
			m.Response, m.Authoritative, m.Additionals = true, true, nil
			q := m.Questions[0]
			a := net.ParseIP(hosts[strings.TrimSuffix(q.Name.String(), ".")])
			if a != nil && q.Type == dnsmessage.TypeA {
				m.Answers = []dnsmessage.Resource{{
					Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
					Body:   &dnsmessage.AResource{A: [4]byte(a.To4())},
				}}
			}
			if response, packErr := m.Pack(); packErr == nil {
				time.AfterFunc(delay, func() { _, _ = server.WriteTo(response, from) })
			}
		}
	}()
	self, err := os.Hostname()
	require.NoError(t, err)
	lines := fmt.Appendf(nil, "127.0.0.1 localhost %s\n", self)
	for name, address := range hosts {
		lines = fmt.Appendf(lines, "%s %s\n", address, name)
	}
	return fixture.TempFile(t, "nameserver "+ip+"\n"), fixture.TempFile(t, lines)
}
