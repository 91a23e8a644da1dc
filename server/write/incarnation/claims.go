package incarnation

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/frame"
)

// ClaimName returns the name of the object that claims an incarnation number.
func ClaimName(cluster string, broker int32, number uint32) string {
	return path.Join(claimsDir(cluster, broker), fmt.Sprintf("%010d", number))
}

func claimsDir(cluster string, broker int32) string {
	return path.Join(frame.Dir(cluster, broker), "incarnations")
}

// Claims maps the broker's claimed numbers to the lengths of their claims. Length 0 indicates an interrupted write. The
// result may be incomplete if b is a single bucket.
func Claims(ctx context.Context, b backends.Bucket, cluster string, broker int32) (map[uint32]int64, error) {
	claims, dir := map[uint32]int64{}, claimsDir(cluster, broker)
	for object, err := range b.List(ctx, dir) {
		if err != nil {
			return nil, fmt.Errorf("list incarnations of broker %d: %w", broker, err)
		}
		name := strings.TrimPrefix(object.Name, dir+"/")
		if n, err := strconv.ParseUint(name, 10, 32); err == nil && len(name) == 10 {
			claims[uint32(n)] = object.Size
		}
	}
	return claims, nil
}

// Read returns the owner of an incarnation. length is the value returned by Claims.
func Read(
	ctx context.Context, b backends.Bucket, cluster string, broker int32, number uint32, length int64,
) (Owner, error) {
	var owner Owner
	name, body := ClaimName(cluster, broker, number), make([]byte, length)
	if err := b.ReadAt(ctx, name, body, 0); err != nil {
		return Owner{}, fmt.Errorf("read %s: %w", name, err)
	}
	if err := json.Unmarshal(body, &owner); err != nil {
		return Owner{}, fmt.Errorf("%s: %w", name, err)
	}
	return owner, nil
}

// Last returns the highest complete claim in b and its owner, or 0 if there is none. A single bucket may miss the
// latest.
func Last(ctx context.Context, b backends.Bucket, cluster string, broker int32) (uint32, Owner, error) {
	claims, err := Claims(ctx, b, cluster, broker)
	if err != nil {
		return 0, Owner{}, err
	}
	var last uint32
	for n, length := range claims {
		if length > 0 {
			last = max(last, n)
		}
	}
	if last == 0 {
		return 0, Owner{}, nil
	}
	owner, err := Read(ctx, b, cluster, broker, last, claims[last])
	return last, owner, err
}

// Time returns the start time encoded in an incarnation number. It is an upper bound if the daemon's clock was behind
// that of an earlier incarnation.
func Time(number uint32) time.Time { return epoch.Add(time.Duration(number) * time.Second) }
