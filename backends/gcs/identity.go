package gcs

import (
	"cmp"
	"context"
	"encoding/json"
	"os"
	"time"

	"cloud.google.com/go/compute/metadata"
	"golang.org/x/oauth2/google"
)

// identity is the account that the SDK uses. It is only for the log, so that credentials from an unexpected place are
// noticed at the start. It searches the same places as the SDK.
type identity struct{ name, source string }

func whoami(ctx context.Context) identity {
	if host := os.Getenv(emulatorVariable); host != "" {
		return identity{name: "none", source: "emulator at " + host}
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	creds, err := google.FindDefaultCredentials(ctx)
	switch {
	case err != nil:
		return identity{name: "unknown", source: err.Error()}
	case creds.JSON == nil:
		email, _ := metadata.EmailWithContext(ctx, "default")
		return identity{name: cmp.Or(email, "unknown"), source: "metadata server"}
	}
	source := cmp.Or(os.Getenv("GOOGLE_APPLICATION_CREDENTIALS"), "gcloud's application default credentials")
	return identity{name: account(creds.JSON), source: source}
}

// account returns the account of a credentials file, without any secret.
func account(file []byte) string {
	var f struct {
		Type          string `json:"type"`
		ClientEmail   string `json:"client_email"`
		Impersonation string `json:"service_account_impersonation_url"`
		Audience      string `json:"audience"`
	}
	if err := json.Unmarshal(file, &f); err != nil {
		return "unknown"
	}
	return cmp.Or(f.ClientEmail, f.Impersonation, f.Audience, f.Type)
}
