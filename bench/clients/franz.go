package clients

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/internal/sleep"
)

// franz is the driver for franz-go.
type franz struct {
	client, transactional *kgo.Client
	// values is random and larger than a batch, because franz-go compresses by default.
	values []byte
}

func startFranz(_ string, brokers []string) (driver, error) {
	f := &franz{values: make([]byte, 2000*RecordBytes)}
	rand.Read(f.values)
	var err error
	if f.client, err = kgo.NewClient(kgo.SeedBrokers(brokers...)); err != nil {
		return nil, err
	}
	f.transactional, err = kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.TransactionalID("franz-go"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		f.client.Close()
		return nil, err
	}
	return f, nil
}

func (f *franz) close() {
	f.client.Close()
	f.transactional.Close()
}

func (f *franz) run(ctx context.Context, w Workload) (float64, error) {
	switch w.Kind {
	case Throughput:
		return f.throughput(ctx, w)
	case Produce:
		return f.produce(ctx, w)
	case OffsetCommit:
		return f.commitOffsets(ctx, w)
	case TransactionCommit:
		return f.commitTransactions(ctx, w)
	}
	return 0, fmt.Errorf("unknown workload %s", w.Kind)
}

func (f *franz) value(i int) []byte { return f.values[i*RecordBytes%len(f.values):][:RecordBytes] }

func (f *franz) throughput(ctx context.Context, w Workload) (float64, error) {
	topic, results, start := w.Topic, kgo.AbortingFirstErrPromise(f.client), time.Now()
	for i := range w.Count {
		f.client.Produce(ctx, &kgo.Record{Topic: topic, Value: f.value(i)}, results.Promise())
	}
	if err := f.client.Flush(ctx); err != nil {
		return 0, err
	}
	return float64(w.Count) * RecordBytes / 1e6 / time.Since(start).Seconds(), results.Err()
}

func (f *franz) produce(ctx context.Context, w Workload) (float64, error) {
	latencies, errs := make([]time.Duration, w.Count), make([]error, w.Count)
	err := pace(ctx, w, func(i int) error {
		sent := time.Now()
		record := &kgo.Record{Topic: w.Topic, Key: []byte(strconv.Itoa(i)), Value: f.value(i)}
		f.client.Produce(ctx, record, func(_ *kgo.Record, err error) { latencies[i], errs[i] = time.Since(sent), err })
		return nil
	})
	if err = errors.Join(err, f.client.Flush(ctx)); err != nil {
		return 0, err
	}
	return medianMillis(latencies), errors.Join(errs...)
}

func (f *franz) commitOffsets(ctx context.Context, w Workload) (float64, error) {
	var offsets kadm.Offsets
	for p := range w.Partitions {
		offsets.AddOffset(w.Topic, int32(p), 1, -1)
	}
	latencies := make([]time.Duration, w.Count)
	err := pace(ctx, w, func(i int) error {
		sent := time.Now()
		err := kadm.NewClient(f.client).CommitAllOffsets(ctx, "franz-go", offsets)
		latencies[i] = time.Since(sent)
		return err
	})
	return medianMillis(latencies), err
}

func (f *franz) commitTransactions(ctx context.Context, w Workload) (float64, error) {
	latencies := make([]time.Duration, w.Count)
	err := pace(ctx, w, func(i int) error {
		if err := f.transactional.BeginTransaction(); err != nil {
			return err
		}
		var records []*kgo.Record
		for p := range w.Partitions {
			records = append(records, &kgo.Record{Topic: w.Topic, Partition: int32(p), Value: f.value(p)})
		}
		if err := f.transactional.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return err
		}
		sent := time.Now()
		err := f.transactional.EndTransaction(ctx, kgo.TryCommit)
		latencies[i] = time.Since(sent)
		return err
	})
	return medianMillis(latencies), err
}

// pace calls op w.Count times, at w.Rate calls per second.
func pace(ctx context.Context, w Workload, op func(i int) error) error {
	start := time.Now()
	for i := range w.Count {
		if err := sleep.For(ctx, time.Duration(i)*time.Second/time.Duration(w.Rate)-time.Since(start)); err != nil {
			return err
		}
		if err := op(i); err != nil {
			return err
		}
	}
	return nil
}

func medianMillis(latencies []time.Duration) float64 {
	slices.Sort(latencies)
	return latencies[len(latencies)/2].Seconds() * 1000
}
