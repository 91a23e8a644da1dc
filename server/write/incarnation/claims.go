package incarnation

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"strconv"
	"strings"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/frame"
)

// numberDigits is the width of the number in a claim's name. It fits any uint32, so names sort like their numbers.
const numberDigits = 10

// ClaimName returns the name of the object that claims an incarnation number.
func ClaimName(cluster string, broker int32, number uint32) string {
	return path.Join(claimsDir(cluster, broker), fmt.Sprintf("%0*d", numberDigits, number))
}

func claimsDir(cluster string, broker int32) string {
	return path.Join(frame.Dir(cluster, broker), "incarnations")
}

// Claims maps the broker's claimed numbers to the lengths of their claims. Length 0 indicates an interrupted write. The
// result may be incomplete if b is a single bucket.
func Claims(ctx context.Context, b backends.Bucket, cluster string, broker int32) (map[uint32]int64, error) {
	claims := map[uint32]int64{}
	dir := claimsDir(cluster, broker)
	for object, err := range backends.ListBounded(ctx, b, dir) {
		if err != nil {
			return nil, fmt.Errorf("list incarnations of broker %d: %w", broker, err)
		}
		name := strings.TrimPrefix(object.Name, dir+"/")
		number, parseErr := strconv.ParseUint(name, 10, 32)
		if parseErr == nil && len(name) == numberDigits {
			claims[uint32(number)] = object.Size
		}
	}
	return claims, nil
}

// Read returns the owner of an incarnation. length is the value returned by Claims.
func Read(
	ctx context.Context, b backends.Bucket, cluster string, broker int32, number uint32, length int64,
) (Owner, error) {
	name := ClaimName(cluster, broker, number)
	body, err := backends.ReadSmall(ctx, b, backends.Object{Name: name, Size: length})
	if err != nil {
		return Owner{}, fmt.Errorf("read %s: %w", name, err)
	}
	var owner Owner
	if err := json.Unmarshal(body, &owner); err != nil {
		return Owner{}, fmt.Errorf("%s: %w", name, err)
	}
	return owner, nil
}

// Last returns the highest number in b that has a complete claim, and its owner. The number is 0 if there is no such claim.
// If b is a single bucket, it may lack the latest claim.
func Last(ctx context.Context, b backends.Bucket, cluster string, broker int32) (uint32, Owner, error) {
	claims, err := Claims(ctx, b, cluster, broker)
	if err != nil {
		return 0, Owner{}, err
	}
	var last uint32
	for number, length := range claims {
		if length > 0 {
			last = max(last, number)
		}
	}
	if last == 0 {
		return 0, Owner{}, nil
	}
	owner, err := Read(ctx, b, cluster, broker, last, claims[last])
	return last, owner, err
}
