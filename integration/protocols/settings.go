package protocols

import (
	"crypto/tls"
	"fmt"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/walbridge/walbridge/integration/harness/kafka"
)

// Brokers log in to each other as the user as whom clients do.
const user, password = "alice", "wonderland"

// brokers are the settings of the brokers, and of their clients.
func (w way) brokers(certificates *certificates) kafka.Config {
	cfg := kafka.Config{Protocol: w.protocol, Properties: map[string]string{}}
	if w.tls() {
		cfg.Properties["ssl.client.auth"] = "required"
		cfg.Properties["ssl.keystore.type"], cfg.Properties["ssl.keystore.location"] = "PEM", certificates.brokers
		cfg.Properties["ssl.truststore.type"], cfg.Properties["ssl.truststore.location"] = "PEM", certificates.trust
		cfg.Client = append(cfg.Client, kgo.DialTLSConfig(&tls.Config{
			RootCAs: certificates.trusted, Certificates: []tls.Certificate{certificates.broker},
		}))
	}
	if w.strangers {
		cfg.Properties["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
		cfg.Properties["super.users"] = "User:CN=broker;User:ANONYMOUS" // Controllers have no certificates here.
	}
	if w.mechanism == "" {
		return cfg
	}
	cfg.Properties["sasl.enabled.mechanisms"] = w.mechanism
	cfg.Properties["sasl.mechanism.inter.broker.protocol"] = w.mechanism
	module := "scram.ScramLoginModule required"
	if w.mechanism == "PLAIN" {
		module = fmt.Sprintf("plain.PlainLoginModule required user_%s=%q", user, password)
	} else {
		cfg.Format = []string{"--add-scram", fmt.Sprintf("%s=[name=%s,password=%s]", w.mechanism, user, password)}
	}
	for _, listener := range []string{strings.ToLower(w.protocol), "brokers"} {
		cfg.Properties["listener.name."+listener+"."+strings.ToLower(w.mechanism)+".sasl.jaas.config"] = fmt.Sprintf(
			"org.apache.kafka.common.security.%s username=%q password=%q;", module, user, password)
	}
	cfg.Client = append(cfg.Client, kgo.SASL(w.login()))
	return cfg
}

// Password is a cluster that wants a password of every client and broker.
func Password() kafka.Config { return way{protocol: "SASL_PLAINTEXT", mechanism: "PLAIN"}.brokers(nil) }

// TLS is a cluster whose brokers show each other, and ask clients for, certificates. Those are in the configuration itself, as
// Strimzi has them.
func TLS(dir string) (kafka.Config, error) {
	made, err := newCertificates(dir)
	if err != nil {
		return kafka.Config{}, err
	}
	cfg := way{protocol: "SSL"}.brokers(made)
	own, err := os.ReadFile(made.brokers)
	if err != nil {
		return kafka.Config{}, err
	}
	trust, err := os.ReadFile(made.trust)
	if err != nil {
		return kafka.Config{}, err
	}
	delete(cfg.Properties, "ssl.keystore.location")
	delete(cfg.Properties, "ssl.truststore.location")
	cfg.Properties["ssl.keystore.key"], cfg.Properties["ssl.keystore.certificate.chain"] = string(own), string(own)
	cfg.Properties["ssl.truststore.certificates"] = string(trust)
	return cfg, nil
}

func (w way) login() sasl.Mechanism {
	switch w.mechanism {
	case "SCRAM-SHA-256":
		return scram.Auth{User: user, Pass: password}.AsSha256Mechanism()
	case "SCRAM-SHA-512":
		return scram.Auth{User: user, Pass: password}.AsSha512Mechanism()
	}
	return plain.Auth{User: user, Pass: password}.AsMechanism()
}

func (w way) tls() bool { return strings.HasSuffix(w.protocol, "SSL") }

// daemons are the daemons' settings, in YAML.
func (w way) daemons(certificates *certificates) string {
	if !w.tls() {
		return ""
	}
	own := certificates.brokers
	if w.strangers {
		own = certificates.daemons
	}
	return fmt.Sprintf("tls:\n  certificate: %[1]s\n  key: %[1]s\n  ca: %[2]s\n", own, certificates.trust)
}
