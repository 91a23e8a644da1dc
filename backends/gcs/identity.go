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

// identityTimeout limits the requests to the metadata server, which must not delay the daemon's start.
const identityTimeout = time.Second

// identity is the account that the SDK uses, and the source of its credentials. It is only logged, so that an operator
// notices credentials from an unexpected source.
type identity struct{ name, source string }

// detectIdentity searches for credentials in the same places as the SDK.
func detectIdentity(ctx context.Context) identity {
	emulator := os.Getenv(emulatorVariable)
	if emulator != "" {
		return identity{name: "none", source: "emulator at " + emulator}
	}
	ctx, cancel := context.WithTimeout(ctx, identityTimeout)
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
	return identity{name: accountName(creds.JSON), source: source}
}

// accountName returns the most specific name that a credentials file has for its account. It never returns a secret.
func accountName(file []byte) string {
	var fields struct {
		Type          string `json:"type"`
		ClientEmail   string `json:"client_email"`
		Impersonation string `json:"service_account_impersonation_url"`
		Audience      string `json:"audience"`
	}
	if err := json.Unmarshal(file, &fields); err != nil {
		return "unknown"
	}
	return cmp.Or(fields.ClientEmail, fields.Impersonation, fields.Audience, fields.Type)
}
