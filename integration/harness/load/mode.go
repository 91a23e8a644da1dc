package load

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// mode is a kind of producer.
type mode struct {
	name    string
	options func(codec string) []kgo.Opt
	run     func(context.Context, *producer) error
}

var (
	plain = mode{
		name: "plain",
		options: func(string) []kgo.Opt {
			return []kgo.Opt{kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck())}
		},
		run: sendAll,
	}
	idempotent = mode{
		name:    "idempotent",
		options: func(string) []kgo.Opt { return nil },
		run:     sendAll,
	}
	transactional = mode{
		name: "transactional",
		options: func(codec string) []kgo.Opt {
			return []kgo.Opt{kgo.TransactionalID("walbridge-load-" + codec), kgo.TransactionTimeout(timeout)}
		},
		run: sendInTransactions,
	}
)

func sendAll(ctx context.Context, p *producer) error {
	for p.remaining > 0 {
		if err := p.sendBurst(ctx); err != nil {
			return err
		}
	}
	return nil
}

// sendInTransactions aborts every fourth transaction, starting with the first, after its records are in the log.
func sendInTransactions(ctx context.Context, p *producer) error {
	for n := 0; p.remaining > 0; n++ {
		if err := p.client.BeginTransaction(); err != nil {
			return fmt.Errorf("begin a transaction: %w", err)
		}
		commit := kgo.TransactionEndTry(n%4 != 0)
		sendErr := p.sendBurst(ctx)
		end, cancel := context.WithTimeoutCause(ctx, timeout, errors.New("transaction did not end in time"))
		err := p.client.EndTransaction(end, commit && sendErr == nil)
		cancel()
		if err = errors.Join(sendErr, err); err != nil {
			return err
		}
	}
	return nil
}
