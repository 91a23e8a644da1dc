package kafkaclient

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

const securityPackage = "org.apache.kafka.common.security."

func (s *settings) sasl() (sasl.Mechanism, error) {
	// Either module supplies a username and a password to either mechanism.
	classes := []string{securityPackage + "plain.PlainLoginModule", securityPackage + "scram.ScramLoginModule"}
	var loginHandlers []string
	name := strings.ToUpper(cmp.Or(s.get("sasl.mechanism"), "GSSAPI"))
	switch name {
	case "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512":
	case "OAUTHBEARER":
		classes = []string{oauthPackage + "OAuthBearerLoginModule"}
		loginHandlers = []string{
			oauthPackage + "OAuthBearerLoginCallbackHandler",
			oauthPackage + "secured.OAuthBearerLoginCallbackHandler", // Before Kafka 4.0.
		}
	default:
		return nil, fmt.Errorf("sasl.mechanism=%s is not supported; "+
			"set it to PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER", name)
	}
	if err := cmp.Or(
		s.requireBuiltin("sasl.login.class"),
		s.requireBuiltin("sasl.login.callback.handler.class", loginHandlers...),
		s.requireBuiltin("sasl.client.callback.handler.class",
			securityPackage+"authenticator.SaslClientCallbackHandler",
			oauthPackage+"internals.OAuthBearerSaslClientCallbackHandler"),
	); err != nil {
		return nil, err
	}
	modules, source, err := s.loginModules()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", source, err)
	}
	i := slices.IndexFunc(modules, func(m loginModule) bool { return slices.Contains(classes, m.class) })
	if i < 0 {
		return nil, fmt.Errorf("%s: login module %s is not supported with %s; use %s",
			source, modules[0].class, name, strings.Join(classes, " or "))
	}
	options := modules[i].options
	if name == "OAUTHBEARER" {
		return s.oauth(options)
	}
	auth := scram.Auth{
		User: options["username"], Pass: options["password"], IsToken: strings.EqualFold(options["tokenauth"], "true"),
	}
	switch {
	case auth.User == "" || auth.Pass == "":
		return nil, fmt.Errorf(`%s: must have username="…" and password="…"`, source)
	case name == "PLAIN":
		return plain.Auth{User: auth.User, Pass: auth.Pass}.AsMechanism(), nil
	case name == "SCRAM-SHA-256":
		return auth.AsSha256Mechanism(), nil
	}
	return auth.AsSha512Mechanism(), nil
}
