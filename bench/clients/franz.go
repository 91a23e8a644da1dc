package clients

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/await"
)

// franz is the driver for franz-go.
type franz struct {
	client, transactional *kgo.Client
	// values is random and larger than a batch, because franz-go compresses by default.
	values []byte
}

func startFranz(_ string, brokers []string) (driver, error) {
	f := &franz{values: make([]byte, 2000*recordBytes)}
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

func (f *franz) run(ctx context.Context, w workload) (float64, error) {
	switch w.kind {
	case throughput:
		return f.throughput(ctx, w)
	case produce:
		return f.produce(ctx, w)
	case offsetCommit:
		return f.commitOffsets(ctx, w)
	case transactionCommit:
		return f.commitTransactions(ctx, w)
	}
	return 0, fmt.Errorf("unknown workload %s", w.kind)
}

func (f *franz) value(i int) []byte { return f.values[i*recordBytes%len(f.values):][:recordBytes] }

func (f *franz) throughput(ctx context.Context, w workload) (float64, error) {
	topic, results, start := w.topic(), kgo.AbortingFirstErrPromise(f.client), time.Now()
	for i := range w.count {
		f.client.Produce(ctx, &kgo.Record{Topic: topic, Value: f.value(i)}, results.Promise())
	}
	if err := f.client.Flush(ctx); err != nil {
		return 0, err
	}
	return float64(w.count) * recordBytes / 1e6 / time.Since(start).Seconds(), results.Err()
}

func (f *franz) produce(ctx context.Context, w workload) (float64, error) {
	latencies, errs := make(Samples, w.count), make([]error, w.count)
	err := pace(ctx, w, func(i int) error {
		sent := time.Now()
		record := &kgo.Record{Topic: w.topic(), Key: []byte(strconv.Itoa(i)), Value: f.value(i)}
		f.client.Produce(ctx, record, func(_ *kgo.Record, err error) { latencies[i], errs[i] = millis(time.Since(sent)), err })
		return nil
	})
	if err = errors.Join(err, f.client.Flush(ctx)); err != nil {
		return 0, err
	}
	return latencies.Median(), errors.Join(errs...)
}

func (f *franz) commitOffsets(ctx context.Context, w workload) (float64, error) {
	var offsets kadm.Offsets
	for p := range w.partitions {
		offsets.AddOffset(w.topic(), int32(p), 1, -1)
	}
	latencies := make(Samples, w.count)
	err := pace(ctx, w, func(i int) error {
		sent := time.Now()
		err := kadm.NewClient(f.client).CommitAllOffsets(ctx, "franz-go", offsets)
		latencies[i] = millis(time.Since(sent))
		return err
	})
	return latencies.Median(), err
}

func (f *franz) commitTransactions(ctx context.Context, w workload) (float64, error) {
	latencies := make(Samples, w.count)
	err := pace(ctx, w, func(i int) error {
		if err := f.transactional.BeginTransaction(); err != nil {
			return err
		}
		var records []*kgo.Record
		for p := range w.partitions {
			records = append(records, &kgo.Record{Topic: w.topic(), Partition: int32(p), Value: f.value(p)})
		}
		if err := f.transactional.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return err
		}
		sent := time.Now()
		err := f.transactional.EndTransaction(ctx, kgo.TryCommit)
		latencies[i] = millis(time.Since(sent))
		return err
	})
	return latencies.Median(), err
}

// pace calls op w.count times, at w.rate calls per second.
func pace(ctx context.Context, w workload, op func(i int) error) error {
	start := time.Now()
	for i := range w.count {
		if err := await.Sleep(ctx, time.Duration(i)*time.Second/time.Duration(w.rate)-time.Since(start)); err != nil {
			return err
		}
		if err := op(i); err != nil {
			return err
		}
	}
	return nil
}
