package s3_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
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
		assert.NoError(t, os.WriteFile(keys, []byte(text), 0o600))
	}
	rotate("OLDKEY", "old")
	profile := fmt.Sprintf("[profile host]\ncredential_process = cat %s\n", keys)
	require.NoError(t, os.WriteFile(config, []byte(profile), 0o600))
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
	mustPut(t, b, "rotated", []byte("x"))
	require.GreaterOrEqual(t, server.Calls(s3test.CreateSession), 2, "the old keys were not used")
}

const role = "arn:aws:iam::111122223333:role/walbridge"

// assumeRole responds like STS, with the fake bucket's credentials.
func assumeRole(w http.ResponseWriter, _ *http.Request) {
	fmt.Fprintf(w, `<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>%s</AccessKeyId>
		<SecretAccessKey>%s</SecretAccessKey><SessionToken>token</SessionToken>
		<Expiration>2099-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleResult></AssumeRoleResponse>`,
		s3test.AccessKey, s3test.SecretKey)
}

// startSTS makes the SDK use an STS whose roles have the fake bucket's credentials. It returns the last request.
func startSTS(t *testing.T) *atomic.Pointer[http.Request] {
	last := new(atomic.Pointer[http.Request])
	sts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.NoError(t, r.ParseForm())
		last.Store(r)
		assumeRole(w, r)
	}))
	t.Cleanup(sts.Close)
	t.Setenv("AWS_ENDPOINT_URL_STS", sts.URL)
	return last
}

// A role is assumed with the credentials, and shown in the log.
func TestAssumeRole(t *testing.T) {
	request := startSTS(t)
	server := startExpress(t, s3test.Options{})
	environment(t, "USERKEY", "user")
	var log bytes.Buffer
	o := options(server)
	o.RoleARN, o.ExternalID, o.Logger = role, "external", slog.New(slog.NewTextHandler(&log, nil))
	b := open(t, o)
	mustPut(t, b, "assumed", []byte("x"))
	b.Close()
	require.Equal(t, "external", request.Load().PostForm.Get("ExternalId"))
	require.Equal(t, "walbridge", request.Load().PostForm.Get("RoleSessionName"))
	require.Contains(t, log.String(), role)
	require.Contains(t, log.String(), "AssumeRoleProvider")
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
			b := open(t, options(server))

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
	request := startSTS(t)
	for name, o := range map[string]s3.Options{"role_arn": {RoleARN: role}, "source_profile": {Profile: "role"}} {
		t.Run(name, func(t *testing.T) {
			rotate := credentialsFile(t, "FIRST")
			profile := "[profile role]\nsource_profile = default\nrole_arn = " + role
			require.NoError(t, os.WriteFile(os.Getenv("AWS_CONFIG_FILE"), []byte(profile), 0o600))
			o.Region = s3test.Region
			fetch, err := s3.NewCredentialsFetcher(t.Context(), o)
			require.NoError(t, err)
			for _, key := range []string{"FIRST", "SECOND"} {
				rotate(key)
				require.NoError(t, fetch())
				require.Contains(t, request.Load().Header.Get("Authorization"), "Credential="+key+"/")
			}
			rotate("")
			require.ErrorContains(t, fetch(), "reload the shared credentials")
		})
	}
}
