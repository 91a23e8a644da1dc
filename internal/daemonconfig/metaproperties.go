package daemonconfig

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
)

// maxMetaPropertiesBytes limits how much of a meta.properties file is read, in case the path names another file.
const maxMetaPropertiesBytes = 64 << 10

// ReadMetaProperties returns the cluster id and the node id in a broker's meta.properties file.
func ReadMetaProperties(path string) (clusterID string, brokerID int32, err error) {
	file, err := os.Open(path)
	if err != nil {
		return "", 0, err
	}
	defer file.Close()

	var nodeID string
	lines := bufio.NewScanner(io.LimitReader(file, maxMetaPropertiesBytes))
	for lines.Scan() {
		key, value, _ := strings.Cut(lines.Text(), "=")
		switch strings.TrimSpace(key) {
		case "cluster.id":
			clusterID = strings.TrimSpace(value)
		case "node.id", "broker.id": // Clusters that were migrated from ZooKeeper have broker.id.
			nodeID = strings.TrimSpace(value)
		}
	}
	if err := lines.Err(); err != nil {
		return "", 0, err
	}
	id, err := strconv.ParseUint(nodeID, 10, 31)
	if err != nil {
		return "", 0, fmt.Errorf("%s has no valid node.id", path)
	}
	return clusterID, int32(id), nil
}
