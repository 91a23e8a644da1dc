package gcs

import "cloud.google.com/go/storage"

// OverJSON returns a regional bucket that is reached by the SDK's other client, since no other fake implements gRPC.
func OverJSON(client *storage.Client, o Options) (*Bucket, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	b := newBucket(o)
	b.writeClient = client
	b.writes = client.Bucket(o.Bucket)
	b.reads = client.Bucket(o.Bucket)
	return b, nil
}
