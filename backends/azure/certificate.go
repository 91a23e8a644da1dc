package azure

import (
	"context"
	"log/slog"
	"os"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"

	"github.com/walbridge/walbridge/backends/internal/credfile"
	"github.com/walbridge/walbridge/internal/inputfile"
)

// certificateVariable is the environment variable with the path of a service principal's certificate. The SDK reads
// that file only once, so this package watches it. The SDK does reread the token file of a workload identity.
const certificateVariable = "AZURE_CLIENT_CERTIFICATE_PATH"

// startDefaultChain returns a tokenRefresher for the default credential chain, which it recreates when the certificate
// file changes.
func startDefaultChain(ctx context.Context, o azcore.ClientOptions, log *slog.Logger) (*tokenRefresher, error) {
	path := os.Getenv(certificateVariable)
	loaded, _ := inputfile.Read(path, inputfile.Settings) // The chain reports the error if it needs the file.
	options := &azidentity.DefaultAzureCredentialOptions{ClientOptions: o}
	chain, err := azidentity.NewDefaultAzureCredential(options)
	if err != nil {
		return nil, err
	}
	t, err := startTokenRefresher(ctx, chain, log)
	if err != nil || path == "" {
		return t, err
	}
	reload := func(ctx context.Context) error {
		// Validate the certificate first, because the chain would skip an invalid certificate and use the managed
		// identity.
		if _, err := azidentity.NewEnvironmentCredential(nil); err != nil {
			return err
		}
		next, chainErr := azidentity.NewDefaultAzureCredential(options)
		if chainErr != nil {
			return chainErr
		}
		return t.setSource(ctx, next)
	}
	t.background.Go(func() { credfile.Watch(t.life, path, loaded, log, reload) })
	return t, nil
}
