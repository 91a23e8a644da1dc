package kafkaclient

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestUnreachableBrokerIsNamedAtOnce(t *testing.T) {
	warnings := make(chan string, 2)
	watcher := WarnIfUnreachable(func(format string, args ...any) { warnings <- fmt.Sprintf(format, args...) })
	client, err := kgo.NewClient(kgo.SeedBrokers("127.0.0.1:1"), watcher)
	require.NoError(t, err)
	defer client.Close()
	for range 2 {
		require.Error(t, client.Ping(t.Context()))
	}
	require.Len(t, warnings, 1)
	require.Contains(t, <-warnings, "broker 127.0.0.1:1 is unreachable")
}
