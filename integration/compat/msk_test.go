//go:build integration

package compat_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
)

const (
	iamModule = "sasl.mechanism=AWS_MSK_IAM\n" +
		"sasl.client.callback.handler.class=software.amazon.msk.auth.iam.IAMClientCallbackHandler\n" +
		"sasl.jaas.config=software.amazon.msk.auth.iam.IAMLoginModule required"
	iamOAuthModule = "sasl.mechanism=OAUTHBEARER\n" +
		"sasl.login.callback.handler.class=software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler\n" +
		"sasl.client.callback.handler.class=software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler\n" +
		"sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required"
)

// TestMSK runs Kafka's admin client with AWS's login module, and `walbridge savings`, against a stand-in for Amazon MSK. Both get
// the client.properties from AWS's documentation, and must authenticate as the same identity. It needs root, because the brokers'
// host names must resolve.
func TestMSK(t *testing.T) {
	hostsFile := fixture.TempFile(t, "127.0.0.1 localhost "+strings.Join(mskHosts, " ")+"\n")
	profiles := fmt.Sprintf("[ops]\naws_access_key_id=OPS\naws_secret_access_key=%s\n", secretKeyOf("OPS")) +
		"[typo]\naws_access_key_id=OPS\naws_secret_access_key=wrong\n"
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "ENV", "AWS_SECRET_ACCESS_KEY": secretKeyOf("ENV"), "AWS_REGION": mskRegion, "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_SHARED_CREDENTIALS_FILE": fixture.TempFile(t, profiles), "AWS_CONFIG_FILE": os.DevNull, "AWS_ENDPOINT_URL_STS": startSTS(t),
	} {
		t.Setenv(name, value)
	}
	loginModule, err := artifact.Install(t.Context(), "mskiam")
	require.NoError(t, err)
	java := startAdminProbe(t, []string{filepath.Join(loginModule, "*")}, "-Djdk.net.hosts.file="+hostsFile)

	for _, tc := range []struct {
		name, login string
		// want is the access key and the session token that the brokers must accept. It is empty if they must reject the client.
		want string
	}{
		{"default credentials", iamModule, "ENV"},
		{"profile", iamModule + ` awsProfileName="ops"`, "OPS"},
		{"role", iamModule + ` awsRoleArn="arn:aws:iam::123456789012:role/reader" awsRoleExternalId="team"`,
			"ROLE ENV arn:aws:iam::123456789012:role/reader aws-msk-iam-auth team +/="},
		{"wrong secret", iamModule + ` awsProfileName="typo"`, ""},
		{"OAUTHBEARER", iamOAuthModule, "ENV"},
		{"OAUTHBEARER with a wrong secret", iamOAuthModule + ` awsProfileName="typo"`, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			msk := startMSK(t)
			output, err := msk.runSavings(t, hostsFile, tc.login)
			require.Equal(t, tc.want != "", err == nil, "%v: %s", err, output)
			require.Equal(t, tc.want, msk.takeIdentities())

			result := java(t, "connect", msk.bootstrap, msk.properties(t, tc.login), "")
			require.Equal(t, tc.want != "", result == "ok", "AWS's login module: %s", result)
			require.Equal(t, tc.want, msk.takeIdentities())
			if tc.want == "" {
				require.Contains(t, output, "signature")
				require.Contains(t, result, "signature")
			}
		})
	}
	t.Run("report", func(t *testing.T) { testMSKReport(t, hostsFile) })
}

// testMSKReport checks that replication is free, and that the only action is one that MSK allows.
func testMSKReport(t *testing.T, hostsFile string) {
	msk := startMSK(t)
	output, err := msk.runSavings(t, hostsFile, iamModule, "--output", "json", "--subnets", "walbridge.subnets=[10.0.0.0/24=use1-az1]")
	require.NoError(t, err, output)
	var report struct {
		Bill struct {
			Directions map[string]struct {
				Rate float64 `json:"bytes_per_second"`
			}
			Actions []struct {
				Kind  string
				Steps []struct {
					Command  string
					Settings []string
				}
			}
		}
	}
	_, afterSummary, _ := strings.Cut(output, "\n{")
	require.NoError(t, json.Unmarshal([]byte("{"+afterSummary), &report), output)
	assert.Zero(t, report.Bill.Directions["replicate"].Rate)
	assert.Positive(t, report.Bill.Directions["produce"].Rate)
	assert.Positive(t, report.Bill.Directions["consume"].Rate)
	require.Len(t, report.Bill.Actions, 1, output)
	var settings []string
	for _, step := range report.Bill.Actions[0].Steps {
		assert.Empty(t, step.Command, "an MSK configuration cannot be changed with Kafka's tools")
		settings = append(settings, step.Settings...)
	}
	assert.Equal(t, []string{"replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector", "client.rack=<zone>"}, settings)

	text, err := msk.runSavings(t, hostsFile, iamModule)
	require.NoError(t, err, text)
	t.Log(text)
	assert.Contains(t, text, "Amazon MSK")
	assert.NotRegexp(t, `(?i)walbridge\.(selector|relay|subnets)|remote\.log\.wal|server\.properties|load the agent`, text)

	output, err = msk.runSavings(t, hostsFile, iamModule, "--subnets", "10.0.0.0/24=us-east-1a")
	require.Error(t, err)
	assert.Contains(t, output, "--zone-ids", "MSK's racks are AZ IDs")
}

// properties returns the path of a client.properties with the given login settings.
func (m *mskStandIn) properties(t *testing.T, login string) string {
	return fixture.TempFile(t, "security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location="+m.caFile+"\n"+login+";\n")
}

// runSavings runs `walbridge savings` in a mount namespace in which hostsFile is /etc/hosts.
func (m *mskStandIn) runSavings(t *testing.T, hostsFile, login string, flags ...string) (output string, err error) {
	binary, err := artifact.Daemon()
	require.NoError(t, err)
	args := []string{
		"--mount", "sh", "-c", `mount --bind "$0" /etc/hosts && exec "$@"`, hostsFile,
		binary, "savings", "--for", "1s", "--bootstrap-server", m.bootstrap, "--command-config", m.properties(t, login),
	}
	combined, err := exec.CommandContext(fixture.Deadline(t, 2*time.Minute), "unshare", append(args, flags...)...).CombinedOutput()
	return string(combined), err
}
