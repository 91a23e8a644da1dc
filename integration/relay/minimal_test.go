//go:build integration

package relay_test

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net"
	"strings"
	"testing"
	"time"

	jks "github.com/pavlo-v-chernykh/keystore-go/v4"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/testca"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

const storePassword = "changeit"

// TestMinimalConfig follows the getting-started guide on a cluster with SASL_SSL, JKS stores and an authorizer. The
// daemons get nothing but one five-line file, and the brokers' temporary directory is noexec and read-only.
func TestMinimalConfig(t *testing.T) {
	ca := testca.New(t)
	brokers := fixture.Security{CA: ca, Mechanism: "SCRAM-SHA-512"}.Kafka(t)
	brokers.Heap = "384m"
	maps.Copy(withShortCooldown(brokers.Properties), map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":           "User:" + fixture.User + ";User:ANONYMOUS", // The controller listener is PLAINTEXT.
		"ssl.client.auth":       "none",
		"ssl.keystore.type":     "JKS", "ssl.keystore.password": storePassword, "ssl.key.password": storePassword,
		"ssl.truststore.type": "JKS", "ssl.truststore.password": storePassword,
		"ssl.truststore.location": writeJKS(t, ca.TLS.Leaf, nil),
	})
	certificates := map[*testbed.Zone]*x509.Certificate{}
	newKeystore := func(z *testbed.Zone) (path string) {
		host, _, err := net.SplitHostPort(z.Broker.Address())
		require.NoError(t, err)
		issued := ca.Issue(t, z.Name, host)
		key, _ := pem.Decode(issued.KeyPEM)
		certificates[z] = issued.TLS.Leaf
		return writeJKS(t, issued.TLS.Leaf, key.Bytes)
	}
	c := startCluster(t, testbed.Config{
		Minimal: true, Namespaces: true, Kafka: brokers,
		RelayAll: true, FreeRequests: true, // The load is below the break-even volume.
		Prepare: func(z *testbed.Zone) error {
			z.Broker.Properties["ssl.keystore.location"] = newKeystore(z)
			return nil
		},
	})
	file := fixture.ReadFile(t, c.Zones[0].Daemon.ConfigFile())
	require.LessOrEqual(t, strings.Count(file, "\n"), 5, file)
	for _, z := range c.Zones {
		require.Equal(t, file, fixture.ReadFile(t, z.Daemon.ConfigFile()))
	}

	require.NoError(t, c.CreateTopic(t.Context(), "events", 6, nil))
	w := c.produce(t, load.SteadyConfig{Topic: "events", Partitions: 6, Producers: 6, Rate: 120, Bytes: 4 << 10})
	// awaitRelayed waits until each daemon has its broker's identity and certificate, and serves all followers through
	// the buckets.
	awaitRelayed := func(phase string) {
		t.Helper()
		before := map[*testbed.Zone]map[int32]uint64{}
		for _, z := range c.Zones {
			before[z] = map[int32]uint64{}
			for _, p := range relayStatus(t, z).GetPeers() {
				before[z][p.GetBrokerId()] = p.GetStoredBytes()
			}
		}
		for _, z := range c.Zones {
			c.awaitPeers(t, z, "followers read from the buckets "+phase, func(p *walbridgev1.RelayPeer) bool {
				return p.GetStoredBytes() > before[z][p.GetBrokerId()]+256<<10
			})
			fixture.Eventually(t, z.Name+" is healthy "+phase, func(ctx context.Context) error {
				s, err := z.Status(ctx)
				if err != nil || !s.GetHealthy() {
					return errors.Join(err, fmt.Errorf("status: %v", s))
				}
				require.Equal(t, []any{c.Cluster.Cluster.ID, int32(z.Broker.ID), z.Name},
					[]any{s.GetClusterId(), s.GetBrokerId(), s.GetLocalZone()})
				if end := s.GetRelay().GetAuthentication().GetNotAfter().AsTime(); !end.Equal(certificates[z].NotAfter) {
					return fmt.Errorf("its certificate expires at %v, the broker's at %v", end, certificates[z].NotAfter)
				}
				return nil
			})
		}
	}
	require.NoError(t, c.SetRelay(t.Context(), true))
	awaitRelayed("after enabling the relay")

	for _, z := range c.Zones {
		rotation := []kadm.AlterConfig{setting("listener.name.sasl_ssl.ssl.keystore.location", newKeystore(z))}
		require.NoError(t, kafka.Configure(t.Context(), c.Admin(), rotation, int32(z.Broker.ID)))
	}
	awaitRelayed("after the rotation")

	// All connections of the new process use the new certificates.
	restarted := c.Zones[0].Daemon
	require.NoError(t, restarted.Stop(fixture.Deadline(t, time.Minute)))
	require.NoError(t, restarted.Start(t.Context()))
	awaitRelayed("after a daemon restart")

	w.verify(t)
	require.NoError(t, w.Err())
	c.checkReplication(t)
}

// writeJKS writes a keystore, or a truststore if the PKCS #8 key is nil.
func writeJKS(t *testing.T, leaf *x509.Certificate, key []byte) (path string) {
	store, certificate := jks.New(), jks.Certificate{Type: "X.509", Content: leaf.Raw}
	if key == nil {
		require.NoError(t, store.SetTrustedCertificateEntry("ca", jks.TrustedCertificateEntry{Certificate: certificate}))
	} else {
		entry := jks.PrivateKeyEntry{PrivateKey: key, CertificateChain: []jks.Certificate{certificate}}
		require.NoError(t, store.SetPrivateKeyEntry("broker", entry, []byte(storePassword)))
	}
	var encoded bytes.Buffer
	require.NoError(t, store.Store(&encoded, []byte(storePassword)))
	return fixture.TempFile(t, encoded.Bytes())
}
