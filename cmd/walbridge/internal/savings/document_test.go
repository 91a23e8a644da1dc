package savings_test

import (
	"bytes"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/savings"
	"github.com/walbridge/walbridge/server/relay/cost"
)

// examples are those of docs/savings.md. The README shows the first one.
var examples = []struct {
	title, text string
	zones       string // their names, with x for the letter or number
	brokers     int32
	rates       map[string]float64
}{
	{
		"Three brokers, 90 MB/s", "This pays with every setting. Slower ones save a little more.",
		"us-east-1x", 3, map[string]float64{"clicks": 40e6, "logs": 30e6, "orders": 20e6},
	},
	{
		"Thirty brokers, 900 MB/s", "Each object has batches for twenty followers, so that requests to read count, too.",
		"us-east-1x", 30, map[string]float64{"clicks": 500e6, "logs": 300e6, "orders": 100e6},
	},
	{
		"Three brokers, 6 MB/s", "With the defaults, batches come too slowly to fill an object, and travel as they are. " +
			"A slower cadence saves money, and adds more latency.",
		"us-east-1x", 3, map[string]float64{"clicks": 4e6, "orders": 2e6},
	},
	{
		"A quiet cluster", "Walbridge would do no harm here, and save nothing.",
		"us-east-1x", 3, map[string]float64{"orders": 300e3},
	},
	{
		"A cluster on Azure", "This is known at once. Nothing is measured.",
		"westeurope-x", 3, map[string]float64{"orders": 90e6},
	},
}

// example is a cluster with three replicas of everything, that was measured for ten minutes. Each broker has followers in all
// brokers of other zones.
func example(zones string, brokers int32, rates map[string]float64) (savings.Cluster, savings.Load) {
	names := "abc"
	if strings.HasPrefix(zones, "westeurope") {
		names = "123"
	}
	c := savings.Cluster{ID: "example", Brokers: map[int32]savings.Broker{}}
	for id := range brokers {
		c.Brokers[id] = savings.Broker{Host: "kafka.example.org", Rack: strings.Replace(zones, "x", names[id%3:id%3+1], 1)}
	}
	l := savings.Load{Took: 10 * time.Minute}
	for name, rate := range rates {
		for leader := range brokers {
			for i := int32(0); i < brokers; i += 3 {
				l.Flows = append(l.Flows, savings.Flow{
					Topic: name, Leader: leader, Replicas: []int32{leader, (leader + i + 1) % brokers, (leader + i + 2) % brokers},
					Bytes: rate * l.Took.Seconds() / float64(brokers) / float64(brokers/3),
				})
			}
		}
	}
	return c, l
}

// text is the report as the command prints it.
func text(t *testing.T, c savings.Cluster, l savings.Load) string {
	t.Helper()
	cloud, ok := cost.Known().Detect(c.Racks())
	if !ok {
		t.Fatalf("%v: which cloud?", c.Racks())
	}
	r := savings.Report{Why: savings.WhyNot(c, cost.Known(), cloud.Prices)}
	if r.Why == "" {
		r = savings.New(c, l, cloud)
	}
	var b bytes.Buffer
	if err := r.Text(&b); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// docs/savings.md has what the code prints, and so has the README; WALBRIDGE_WRITE=1 writes the former.
func TestDocumentIsFresh(t *testing.T) {
	var b strings.Builder
	b.WriteString(introduction)
	for i, e := range examples {
		c, l := example(e.zones, e.brokers, e.rates)
		report := text(t, c, l)
		short, _, _ := strings.Cut(report, "\nPrices of")
		if i > 0 { // All have the same prices.
			report = short
		}
		b.WriteString("\n### " + e.title + "\n\n" + e.text + "\n\n```text\n" + report + "```\n")
		if i > 0 {
			continue
		}
		readme, err := os.ReadFile("../../../../README.md")
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(readme), short) {
			t.Errorf("the README's report is stale. It must be:\n%s", short)
		}
	}
	const file = "../../../../docs/savings.md"
	if os.Getenv("WALBRIDGE_WRITE") != "" {
		if err := os.WriteFile(file, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != b.String() {
		t.Errorf("docs/savings.md is stale; the test itself writes it with WALBRIDGE_WRITE=1. It must be:\n%s", b.String())
	}
}

const introduction = `# What Walbridge saves

<!-- Written by: WALBRIDGE_WRITE=1 go test -run TestDocumentIsFresh ./cmd/walbridge/internal/savings. Do not edit. -->

` + "`walbridge savings`" + ` measures how much a running Kafka cluster replicates between zones, and prints what that costs with and
without Walbridge. It only reads, through Kafka's admin protocol, and you install nothing in the cluster:

` + "```" + `text
walbridge savings --bootstrap-server broker-1:9092 --for 1h
` + "```" + `

Measure under the usual load. Add the settings that the report recommends to ` + "`relay`" + ` in every daemon's configuration. The text
shows the 15 most expensive topics; ` + "`--output json`" + ` and ` + "`--output csv`" + ` have all of them.

The command needs the permission to Describe the cluster and its topics. ` + "`--command-config`" + ` takes the ` + "`client.properties`" + ` of
Kafka's own tools: PEM, JKS or PKCS12 for TLS; PLAIN, SCRAM or OAUTHBEARER for SASL.

## Which topics save money

Only relayed topics do. The admin protocol does not expose the producers' ` + "`acks`" + `, so the saving is an upper bound: subtract the topics
that have ` + "`acks=all`" + ` producers, which is Kafka's default. The remaining topics must still have enough volume to fill objects.

| topic | ` + "`routing`" + ` in JSON | route | counted in the saving |
|---|---|---|---|
| no setting, all producers use ` + "`acks=0`" + ` or ` + "`acks=1`" + ` | ` + "`automatic`" + ` | relayed | yes |
| no setting, some producer uses ` + "`acks=all`" + ` | ` + "`automatic`" + ` | direct | yes, although it saves nothing |
| ` + "`remote.wal.storage.enable=true`" + ` | ` + "`enabled`" + ` | relayed | yes |
| ` + "`remote.wal.storage.enable=false`" + ` | ` + "`disabled`" + ` | direct | no |
| internal | ` + "`internal`" + ` | direct | no |

Reading the setting requires the DescribeConfigs permission on the topic. Without it, the routing is ` + "`unknown`" + `, the topic is counted,
and the report has a note. The report ignores the brokers' include and exclude patterns.

## Latency and throughput of relayed topics

With default settings, consumers of a relayed topic receive records about 40 ms later. Producers with ` + "`acks=0`" + ` or ` + "`acks=1`" + ` do not wait
for the store. A producer with ` + "`acks=all`" + ` waits about 40 ms longer **if it has one request in flight**. A broker processes one request
per connection at a time, so a connection is limited to about 23 ` + "`acks=all`" + ` requests per second, and further requests queue. A default
Java producer on one relayed partition reached 0.37 MB/s instead of 4.7 MB/s. Check this limit before you opt a topic in.

The report extrapolates both figures from measurements with three brokers and a simulated bucket. A fetch round takes 22 ms or the
interval between objects, whichever is longer. A record waits 1.8 rounds, and back-to-back requests take two rounds each.

## Do not use Walbridge

- **on Azure to save money:** traffic between zones costs nothing there. The store can still back up topics with one replica, and
  restore them;
- **with a managed service.** You cannot install anything in its brokers, and Amazon MSK does not charge for replication;
- **in a quiet cluster.** An object has to carry about 40 KB of new records to pay for its requests, so objects must fill quickly;
- **without racks**, or with all brokers in one zone. Then no replication crosses zones, or nobody can tell how much does.

The report says so in each of these cases, but of the managed services it recognizes only MSK.

## Assumptions

**Prices** are list prices. [prices.yaml](../server/relay/cost/prices.yaml) has the source and date of each. Compare them with your
bill. To use your own, write them into a file, such as ` + "`cross_zone_gb: 0.012`" + `, and pass it with ` + "`--prices`" + `. The command asks for
prices that we do not know: those of S3 Express outside us-east-1, and of operations on GCS Rapid buckets. If your racks are not named
like the cloud's zones, add ` + "`--cloud aws`" + `.

**On AWS, everything depends on one price:** reading an S3 Express bucket from another zone costs nothing besides its requests and
bytes. An AWS engineer [says so](https://github.com/aws-samples/sample-s3-hybrid-cache/issues/13), but we know no price list that
does. You can test it in a day:

1. Create a directory bucket in one zone, a gateway endpoint for S3 Express in the VPC, and an instance in another zone. Nothing
   else should run in this account and region.
2. Read 1,000 GB from the bucket on that instance.
3. A day later, look at the bill for that day by usage type. ` + "`DataTransfer-Regional-Bytes`" + ` must not include these bytes. If it does,
   add what a GB costs to your prices as ` + "`bucket_cross_zone_gb`" + `.

**Load.** The report assumes that the whole month is like the measured time. It measures how fast the leaders' logs grow. While a
log deletes a segment, it estimates the size of new records from others of the same topic.

**CPU time** is not in the report. On a small machine, brokers and daemons together took 85 CPU-seconds for a GB of new records, and
47 without Walbridge ([ADR 11](adr/0011-relay.md)). By that, 90 MB/s take 3.4 more cores, over all of the cluster's hosts.

**Settings.** The report uses the daemon's own code to decide when the store pays. It assumes that the daemon writes as often as
` + "`relay.requests_per_second`" + ` allows, that 4 % of the bytes still cross zones, and that the bucket takes 9 ms to write and read an
object. With slower buckets, ` + "`acks=all`" + ` takes longer; ` + "`acks=1`" + ` does not wait for them. ` + "`walbridge doctor --measure`" + `
measures yours in a minute.

## When Walbridge runs

` + "`walbridge status`" + ` shows how many bytes did not cross zones, the requests to each zone with their mean size, and the dollars
saved per hour. With ` + "`--bootstrap-server`" + ` it also shows which topics go through the store. ` + "`walbridge_relay_saved_dollars_per_hour`" + ` is the
same as a metric; its sum over all daemons is what the cluster saves. Set ` + "`relay.prices`" + ` to your own prices.

## Examples
`
