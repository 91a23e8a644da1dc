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

// securityPackage is the prefix of the names of Kafka's security classes.
const securityPackage = "org.apache.kafka.common.security."

// javaClasses names the Java classes whose behavior this package implements for a SASL mechanism.
type javaClasses struct {
	loginModules []string
	// loginHandlers are the valid values of sasl.login.callback.handler.class.
	loginHandlers []string
	// clientHandlers are the valid values of sasl.client.callback.handler.class, in addition to Kafka's defaults.
	clientHandlers []string
}

var (
	// passwordClasses apply to PLAIN and SCRAM. In Kafka, either module supplies its credentials to either mechanism.
	passwordClasses = javaClasses{
		loginModules: []string{securityPackage + "plain.PlainLoginModule", securityPackage + "scram.ScramLoginModule"},
	}
	oauthClasses = javaClasses{
		loginModules: []string{oauthPackage + "OAuthBearerLoginModule"},
		loginHandlers: []string{
			oauthPackage + "OAuthBearerLoginCallbackHandler",
			oauthPackage + "secured.OAuthBearerLoginCallbackHandler", // The class had this name before Kafka 4.0.
			iamOAuthHandler,
		},
		clientHandlers: []string{iamOAuthHandler},
	}
	iamClasses = javaClasses{
		loginModules:   []string{iamPackage + "IAMLoginModule"},
		clientHandlers: []string{iamPackage + "IAMClientCallbackHandler"},
	}
)

// supportedMechanisms is indexed by the value of sasl.mechanism.
var supportedMechanisms = map[string]javaClasses{
	"PLAIN":         passwordClasses,
	"SCRAM-SHA-256": passwordClasses,
	"SCRAM-SHA-512": passwordClasses,
	"OAUTHBEARER":   oauthClasses,
	iamMechanism:    iamClasses,
}

// saslMechanism returns the mechanism that sasl.mechanism names, with the credentials of the JAAS configuration.
func (s *settings) saslMechanism() (sasl.Mechanism, error) {
	name := strings.ToUpper(cmp.Or(s.get("sasl.mechanism"), "GSSAPI")) // GSSAPI is Kafka's default.
	classes, isSupported := supportedMechanisms[name]
	if !isSupported {
		return nil, fmt.Errorf("sasl.mechanism=%s is not supported; "+
			"set it to PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM", name)
	}
	if err := s.rejectCustomHandlers(classes); err != nil {
		return nil, err
	}

	login, err := s.loginConfig()
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(login.modules, func(m loginModule) bool { return slices.Contains(classes.loginModules, m.class) })
	if i < 0 {
		return nil, fmt.Errorf("%s: login module %s is not supported with %s; use %s",
			login.origin, login.modules[0].class, name, strings.Join(classes.loginModules, " or "))
	}
	options := login.modules[i].options
	switch {
	case name == iamMechanism:
		return newIAMMechanism(options)
	case name == "OAUTHBEARER" && s.usesIAMOAuth():
		return newIAMOAuthMechanism(options)
	case name == "OAUTHBEARER":
		return s.oauthMechanism(options)
	}
	if options["username"] == "" || options["password"] == "" {
		return nil, fmt.Errorf(`%s: must have username="…" and password="…"`, login.origin)
	}
	return passwordMechanism(name, options), nil
}

// rejectCustomHandlers returns an error if the settings replace a part of Kafka's login with other Java code.
func (s *settings) rejectCustomHandlers(classes javaClasses) error {
	if err := s.requireBuiltin("sasl.login.class"); err != nil {
		return err
	}
	if err := s.requireBuiltin("sasl.login.callback.handler.class", classes.loginHandlers...); err != nil {
		return err
	}
	defaultHandlers := []string{
		securityPackage + "authenticator.SaslClientCallbackHandler",
		oauthPackage + "internals.OAuthBearerSaslClientCallbackHandler",
	}
	return s.requireBuiltin("sasl.client.callback.handler.class", slices.Concat(defaultHandlers, classes.clientHandlers)...)
}

// passwordMechanism returns PLAIN or one of the SCRAM mechanisms, with the credentials in a login module's options.
func passwordMechanism(name string, options map[string]string) sasl.Mechanism {
	user := options["username"]
	password := options["password"]
	if name == "PLAIN" {
		return plain.Auth{User: user, Pass: password}.AsMechanism()
	}
	isDelegationToken := strings.EqualFold(options["tokenauth"], "true")
	auth := scram.Auth{User: user, Pass: password, IsToken: isDelegationToken}
	if name == "SCRAM-SHA-256" {
		return auth.AsSha256Mechanism()
	}
	return auth.AsSha512Mechanism()
}
