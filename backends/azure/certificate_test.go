package azure

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"log/slog"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/internal/credfile"
)

// fakeAuthority issues tokens whose value is the serial number of the client's certificate.
type fakeAuthority struct{ maxSerial atomic.Int64 } // Higher serial numbers are not registered yet.

func (a *fakeAuthority) Do(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if r.Method == http.MethodGet {
		const tenant = "https://login.microsoftonline.com/tenant"
		fmt.Fprintf(w, `{"tenant_discovery_endpoint": "%[1]s/v2.0/.well-known/openid-configuration",
			"token_endpoint": "%[1]s/oauth2/v2.0/token", "authorization_endpoint": "%[1]s/oauth2/v2.0/authorize",
			"issuer": "%[1]s/v2.0"}`, tenant)
	} else if serial := clientSerial(r); serial > 0 && serial <= a.maxSerial.Load() {
		fmt.Fprintf(w, `{"access_token": "%d", "expires_in": 3600, "token_type": "Bearer"}`, serial)
	} else {
		w.WriteHeader(http.StatusUnauthorized)
	}
	response := w.Result()
	response.Request = r
	return response, nil
}

// clientSerial returns the serial number of the certificate in the client assertion, or 0.
func clientSerial(r *http.Request) int64 {
	encoded, _, _ := strings.Cut(r.FormValue("client_assertion"), ".")
	text, _ := base64.RawURLEncoding.DecodeString(encoded)
	var header struct{ X5c [1][]byte }
	_ = json.Unmarshal(text, &header)
	certificate, err := x509.ParseCertificate(header.X5c[0])
	if err != nil {
		return 0
	}
	return certificate.SerialNumber.Int64()
}

func TestRotatedCertificateFile(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	certificate := func(serial int64) []byte {
		template := &x509.Certificate{SerialNumber: big.NewInt(serial)}
		der, createErr := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
		require.NoError(t, createErr)
		return append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
			pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})...)
	}
	path := filepath.Join(t.TempDir(), "client.pem")
	require.NoError(t, os.WriteFile(path, certificate(1), 0o600))
	for name, value := range map[string]string{
		certificateVariable: path, "AZURE_TENANT_ID": "tenant", "AZURE_CLIENT_ID": "client", "AZURE_CLIENT_SECRET": "",
		"AZURE_CLIENT_SEND_CERTIFICATE_CHAIN": "true", "AZURE_AUTHORITY_HOST": "", "AZURE_TOKEN_CREDENTIALS": "prod",
	} {
		t.Setenv(name, value)
	}

	synctest.Test(t, func(t *testing.T) {
		var authority fakeAuthority
		authority.maxSerial.Store(1)
		tokens, startErr := startDefaultChain(t.Context(), azcore.ClientOptions{Transport: &authority},
			slog.New(slog.DiscardHandler))
		require.NoError(t, startErr)
		defer tokens.close()
		third := certificate(3)
		for _, step := range []struct {
			name      string
			content   []byte
			maxSerial int64
			wait      time.Duration
			token     string
		}{
			{"rotated", certificate(2), 2, credfile.PollInterval, "2"},
			{"truncated", third[:100], 2, 2 * time.Hour, "2"},
			{"not registered yet", third, 2, time.Minute, "2"},
			{"registered", third, 3, credfile.PollInterval, "3"},
		} {
			authority.maxSerial.Store(step.maxSerial)
			require.NoError(t, os.WriteFile(path, step.content, 0o600))
			time.Sleep(step.wait)
			synctest.Wait()
			token, tokenErr := tokens.GetToken(t.Context(), storageScope)
			require.NoError(t, tokenErr, step.name)
			require.Equal(t, step.token, token.Token, step.name)
		}
	})
}
