package zonesync

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/walbridge/walbridge/client/subnets"
	"github.com/walbridge/walbridge/internal/inputfile"
)

// ServiceAccountDir is where Kubernetes mounts a pod's token, and the certificate of the API server's CA.
const ServiceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"

// maxStatusBytes limits how much of an error response is read.
const maxStatusBytes = 4 << 10

// Kubernetes is a client of the API server for a program in a pod. It follows
// https://kubernetes.io/docs/tasks/run-application/access-api-from-pod/.
type Kubernetes struct {
	nodesURL   string
	accountDir string
}

// NewKubernetes returns a client for the nodes that match a label selector, which may be empty. It fails outside of a pod.
func NewKubernetes(accountDir, selector string) (Kubernetes, error) {
	host := os.Getenv("KUBERNETES_SERVICE_HOST")
	if host == "" {
		return Kubernetes{}, errors.New("KUBERNETES_SERVICE_HOST is not set: run this command in a pod, or use walbridge zones")
	}
	nodes := url.URL{
		Scheme:   "https",
		Host:     net.JoinHostPort(host, os.Getenv("KUBERNETES_SERVICE_PORT")),
		Path:     "/api/v1/nodes",
		RawQuery: url.Values{"labelSelector": {selector}}.Encode(),
	}
	return Kubernetes{nodesURL: nodes.String(), accountDir: accountDir}, nil
}

// ListNodes takes each node's zone from the given label. Each call reads the credentials again, because Kubernetes rotates them.
func (k Kubernetes) ListNodes(ctx context.Context, zoneLabel string) (subnets.Nodes, error) {
	token, err := inputfile.Read(filepath.Join(k.accountDir, "token"), inputfile.Settings)
	if err != nil {
		return subnets.Nodes{}, fmt.Errorf("the pod has no service account token: %w", err)
	}
	authority, err := inputfile.Read(filepath.Join(k.accountDir, "ca.crt"), inputfile.Settings)
	if err != nil {
		return subnets.Nodes{}, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority) // An invalid file makes the handshake fail.
	client := http.Client{Transport: &http.Transport{
		TLSClientConfig:     &tls.Config{RootCAs: roots},
		TLSHandshakeTimeout: syncTimeout,
		DisableKeepAlives:   true,
	}}

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, k.nodesURL, nil)
	if err != nil {
		return subnets.Nodes{}, err
	}
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	response, err := client.Do(request)
	if err != nil {
		return subnets.Nodes{}, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		var status struct{ Message string }
		_ = json.NewDecoder(io.LimitReader(response.Body, maxStatusBytes)).Decode(&status) // A proxy's response has no message.
		return subnets.Nodes{}, fmt.Errorf("%s: %s", response.Status, status.Message)
	}
	return subnets.ReadNodes(response.Body, zoneLabel)
}
