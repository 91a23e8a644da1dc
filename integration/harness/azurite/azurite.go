// Package azurite runs Azurite, Microsoft's Azure Storage emulator, behind a fault-injecting proxy.
package azurite

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/process"
)

// Version must match the install script.
const Version = "3.38.0"

// containerName is the one container of each account.
const containerName = "wal"

// Key is the shared key of every account.
var Key = base64.StdEncoding.EncodeToString([]byte("the key of an account in a test"))

// Server is a running server.
type Server struct {
	*Proxy
	process *process.Process
}

// Start starts a server with the given accounts and its data in dir/azurite. Azurite must be installed.
func Start(ctx context.Context, dir string, accounts ...string) (*Server, error) {
	main, err := artifact.Azurite(Version)
	if err != nil {
		return nil, err
	}
	dir = filepath.Join(dir, "azurite")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("azurite: %w", err)
	}
	address, err := process.FreeAddress()
	if err != nil {
		return nil, fmt.Errorf("azurite: %w", err)
	}
	_, port, _ := net.SplitHostPort(address)
	s := &Server{}
	keys := ""
	for _, account := range accounts {
		keys += account + ":" + Key + ";"
	}
	spec := process.Spec{
		Name: "azurite", Path: "node",
		// The SDK is newer than the emulator.
		Args: []string{main, "--blobPort", port, "--location", dir, "--silent", "--disableTelemetry", "--skipApiVersionCheck"},
		Env:  []string{"AZURITE_ACCOUNTS=" + keys},
		Log:  filepath.Join(dir, "azurite.log"),
	}
	s.process, err = process.Serve(ctx, spec, "it has its containers", func(ctx context.Context) (err error) {
		for _, account := range accounts {
			err = errors.Join(err, create(ctx, address, account))
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	s.Proxy = startProxy(address)
	return s, nil
}

func create(ctx context.Context, address, account string) error {
	key, err := container.NewSharedKeyCredential(account, Key)
	if err != nil {
		return err
	}
	c, err := container.NewClientWithSharedKeyCredential("http://"+address+"/"+account+"/"+containerName, key, nil)
	if err != nil {
		return err
	}
	_, err = c.Create(ctx, nil)
	if bloberror.HasCode(err, bloberror.ContainerAlreadyExists) {
		return nil // Created by an earlier attempt.
	}
	return err
}

// BucketURL returns the bucket URL for an account and an optional key prefix.
func (s *Server) BucketURL(account, dir string) string {
	endpoint := url.QueryEscape(s.server.URL + "/" + account)
	return fmt.Sprintf("azblob://%s/%s/%s?endpoint=%s", account, containerName, dir, endpoint)
}

// Environment returns the environment variables with a client's credentials.
func Environment() []string { return []string{"AZURE_STORAGE_KEY=" + Key} }

// Close stops the server.
func (s *Server) Close() {
	s.Proxy.close()
	s.process.Kill()
}
