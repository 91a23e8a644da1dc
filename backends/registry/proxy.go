package registry

import (
	"context"

	"golang.org/x/net/http/httpproxy"
)

// Proxy returns the host and port of the HTTP proxy that HTTPS_PROXY, HTTP_PROXY and NO_PROXY select for the bucket in
// this process. It returns "" if there is none, or if the bucket's configuration is invalid. It makes no requests.
func (l Location) Proxy(ctx context.Context) string {
	env := httpproxy.FromEnvironment()
	hasProxy := env.HTTPProxy != "" || env.HTTPSProxy != ""
	if !hasProxy || l.endpoint == nil {
		return ""
	}
	endpoint, err := l.endpoint(ctx)
	if err != nil {
		return ""
	}
	proxy, err := env.ProxyFunc()(endpoint)
	if err != nil || proxy == nil {
		return ""
	}
	return proxy.Host // The whole URL could contain a password.
}
