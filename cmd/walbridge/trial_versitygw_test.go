//go:build integration

package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/versitygw"
)

func TestTrialVersitygw(t *testing.T) {
	setAWSKeys(t, versitygw.AccessKey, versitygw.SecretKey)
	_, err := versitygw.Install(t.Context())
	require.NoError(t, err)
	server, err := versitygw.Start(t.Context(), t.TempDir(), "hush")
	require.NoError(t, err)
	t.Cleanup(server.Close)
	store := newTrialStore(t, "s3://hush/hush?endpoint="+server.URL())

	store.complete(t)
	store.interrupt(t, func() {})
}
