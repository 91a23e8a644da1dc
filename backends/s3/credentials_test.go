package s3_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/s3"
	"github.com/walbridge/walbridge/backends/s3/s3test"
)

// If keys are rotated on the host, a rejected request reveals it long before the next renewal.
func TestRotatedKeys(t *testing.T) {
	dir := t.TempDir()
	keys, config := filepath.Join(dir, "keys"), filepath.Join(dir, "config")
	rotate := func(accessKey, secretKey string) {
		text := fmt.Sprintf(`{"Version": 1, "AccessKeyId": %q, "SecretAccessKey": %q}`, accessKey, secretKey)
		if err := os.WriteFile(keys, []byte(text), 0o600); err != nil {
			t.Error(err)
		}
	}
	rotate("OLDKEY", "old")
	profile := fmt.Sprintf("[profile host]\ncredential_process = cat %s\n", keys)
	if err := os.WriteFile(config, []byte(profile), 0o600); err != nil {
		t.Fatal(err)
	}
	var refused sync.Once
	server := startExpress(t, s3test.Options{Observe: func(op string, _, _ time.Time) {
		if op == s3test.CreateSession {
			refused.Do(func() { rotate(s3test.AccessKey, s3test.SecretKey) })
		}
	}})
	environment(t, "", "")
	t.Setenv("AWS_CONFIG_FILE", config)
	o := options(server)
	o.Profile = "host"
	b := open(t, o)
	defer b.Close()
	mustPut(t, b, "rotated", []byte("x"))
	if n := server.Calls(s3test.CreateSession); n < 2 {
		t.Errorf("%d CreateSession requests: the old keys were not used", n)
	}
}

// A role is assumed with the credentials, and shown in the log.
func TestAssumeRole(t *testing.T) {
	const role = "arn:aws:iam::111122223333:role/walbridge"
	var form string
	sts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body bytes.Buffer
		_, _ = body.ReadFrom(r.Body)
		form = body.String()
		fmt.Fprintf(w, `<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>%s</AccessKeyId>
			<SecretAccessKey>%s</SecretAccessKey><SessionToken>token</SessionToken>
			<Expiration>2099-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleResult></AssumeRoleResponse>`,
			s3test.AccessKey, s3test.SecretKey)
	}))
	defer sts.Close()
	server := startExpress(t, s3test.Options{})
	environment(t, "USERKEY", "user")
	t.Setenv("AWS_ENDPOINT_URL_STS", sts.URL)
	var log bytes.Buffer
	o := options(server)
	o.RoleARN, o.ExternalID, o.Logger = role, "external", slog.New(slog.NewTextHandler(&log, nil))
	b := open(t, o)
	mustPut(t, b, "assumed", []byte("x"))
	b.Close()
	if !strings.Contains(form, "ExternalId=external") || !strings.Contains(form, "RoleSessionName=walbridge") {
		t.Errorf("unexpected STS request %q", form)
	}
	if text := log.String(); !strings.Contains(text, role) || !strings.Contains(text, "AssumeRoleProvider") {
		t.Errorf("the log lacks the role:\n%s", text)
	}
}

// credentialsFile makes the chain use a shared credentials file, and returns a function that replaces its access key.
// An empty key truncates the file.
func credentialsFile(t *testing.T, accessKey string) (rotate func(accessKey string)) {
	environment(t, "", "")
	rotate = func(accessKey string) {
		var text []byte
		if accessKey != "" {
			text = fmt.Appendf(nil, "[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n",
				accessKey, s3test.SecretKey)
		}
		require.NoError(t, os.WriteFile(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), text, 0o600))
	}
	rotate(accessKey)
	return rotate
}

func TestRotatedCredentialsFile(t *testing.T) {
	for _, bucket := range []string{"regional", "walbridge--use1-az4--x-s3"} {
		runVirtual(t, bucket, func(t *testing.T) {
			server := startExpress(t, s3test.Options{Bucket: bucket})
			rotate := credentialsFile(t, s3test.AccessKey)
			b := openExpress(t, server)

			rotate("SECOND")
			server.SetAccessKeys("SECOND")
			server.RevokeSessions()
			mustPut(t, b, "after-rejection", []byte("x"))

			server.SetAccessKeys("SECOND", "THIRD")
			rotate("THIRD")
			time.Sleep(61 * time.Second)
			server.SetAccessKeys("THIRD")
			puts := server.Calls(s3test.PutObject)
			mustPut(t, b, "before-rejection", []byte("x"))
			require.Equal(t, puts+1, server.Calls(s3test.PutObject), "the old key was still in use")

			rotate("")
			time.Sleep(61 * time.Second)
			server.RevokeSessions()
			mustPut(t, b, "truncated-file", []byte("x"))
		})
	}
}

// The role is assumed with the rotated keys. A truncated file does not select the next source of the chain.
func TestRotatedCredentialsFileWithRole(t *testing.T) {
	var authorization atomic.Value
	sts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		authorization.Store(r.Header.Get("Authorization"))
		fmt.Fprint(w, `<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>ROLE</AccessKeyId>
			<SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>
			<Expiration>2099-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleResult></AssumeRoleResponse>`)
	}))
	defer sts.Close()
	const role = "arn:aws:iam::111122223333:role/walbridge"
	for name, o := range map[string]s3.Options{"role_arn": {RoleARN: role}, "source_profile": {Profile: "role"}} {
		t.Run(name, func(t *testing.T) {
			rotate := credentialsFile(t, "FIRST")
			t.Setenv("AWS_ENDPOINT_URL_STS", sts.URL)
			profile := "[profile role]\nsource_profile = default\nrole_arn = " + role
			require.NoError(t, os.WriteFile(os.Getenv("AWS_CONFIG_FILE"), []byte(profile), 0o600))
			o.Region = s3test.Region
			fetch, err := s3.NewCredentialsFetcher(t.Context(), o)
			require.NoError(t, err)
			for _, key := range []string{"FIRST", "SECOND"} {
				rotate(key)
				require.NoError(t, fetch())
				require.Contains(t, authorization.Load(), "Credential="+key+"/")
			}
			rotate("")
			require.ErrorContains(t, fetch(), "reload the shared credentials")
		})
	}
}
