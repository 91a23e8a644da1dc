package recovery

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/internal/usage"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/recovery/replay"
	"github.com/walbridge/walbridge/server/backup/groupstore/groupstoretest"
)

var kafkaDefaults = map[string]string{
	"cleanup.policy": "delete", "retention.ms": week, "retention.bytes": "-1", "min.insync.replicas": "1",
	"message.timestamp.type": "CreateTime", "max.message.bytes": "1048588",
}

// setBrokers changes one default of the target's brokers. The response to CreateTopics does not show it.
func (s *replayScene) setBrokers(property, value string) {
	altered, err := kadm.NewClient(s.client).AlterBrokerConfigs(s.t.Context(), []kadm.AlterConfig{{Name: property, Value: &value}})
	require.NoError(s.t, err)
	require.NoError(s.t, altered[0].Err)

	// The fake cluster would describe the value under the name of the broker's property.
	inherited := maps.Clone(kafkaDefaults)
	inherited[strings.NewReplacer("log.", "", "message.max", "max.message").Replace(property)] = value
	s.cluster.ControlKey(kmsg.DescribeConfigs.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		s.cluster.KeepControl()
		requested := r.(*kmsg.DescribeConfigsRequest).Resources[0]
		if requested.ResourceType != kmsg.ConfigResourceTypeTopic {
			return nil, nil, false
		}
		resource := kmsg.DescribeConfigsResponseResource{ResourceType: requested.ResourceType, ResourceName: requested.ResourceName}
		add := func(key string, value *string, source kmsg.ConfigSource) {
			resource.Configs = append(resource.Configs, kmsg.DescribeConfigsResponseResourceConfig{Name: key, Value: value, Source: source})
		}
		overrides := s.cluster.TopicInfo(requested.ResourceName).Configs
		for key, value := range overrides {
			add(key, value, kmsg.ConfigSourceDynamicTopicConfig)
		}
		for key, value := range inherited {
			if overrides[key] == nil {
				add(key, &value, kmsg.ConfigSourceStaticBrokerConfig)
			}
		}
		response := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
		response.Resources = append(response.Resources, resource)
		return response, nil, true
	})
}

// describeBrokersAs replaces the responses to DescribeConfigs for a broker.
func (s *replayScene) describeBrokersAs(code int16, properties ...kmsg.DescribeConfigsResponseResourceConfig) {
	s.cluster.ControlKey(kmsg.DescribeConfigs.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		s.cluster.KeepControl()
		resource := r.(*kmsg.DescribeConfigsRequest).Resources[0]
		response := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
		response.Resources = []kmsg.DescribeConfigsResponseResource{
			{ResourceType: resource.ResourceType, ResourceName: resource.ResourceName, ErrorCode: code, Configs: properties},
		}
		return response, nil, resource.ResourceType == kmsg.ConfigResourceTypeBroker
	})
}

// rejectAlters rejects each change of the target's settings that sets a value with the given prefix.
func (s *replayScene) rejectAlters(cause *kerr.Error, prefix string) {
	s.cluster.ControlKey(kmsg.IncrementalAlterConfigs.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		s.cluster.KeepControl()
		response := r.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
		response.Resources = []kmsg.IncrementalAlterConfigsResponseResource{{ResourceName: s.ToTopic, ErrorCode: cause.Code}}
		matches := func(c kmsg.IncrementalAlterConfigsRequestResourceConfig) bool {
			return prefix == "" || (c.Value != nil && strings.HasPrefix(*c.Value, prefix))
		}
		return response, nil, slices.ContainsFunc(r.(*kmsg.IncrementalAlterConfigsRequest).Resources[0].Configs, matches)
	})
}

// newInheritingScene has a topic without overrides, whose records are two hours old. Its brokers had the target's defaults.
func newInheritingScene(t *testing.T) *replayScene {
	s := newWorkingScene(t, "a b c")
	s.pins.Partitions[0].Settings = settingsWith()
	s.pins.TopicDefaults = maps.Clone(kafkaDefaults)
	return s
}

// differences returns a line for each difference in a report.
func differences(report *Report) (lines []string) {
	for _, d := range report.SettingDifferences {
		lines = append(lines, fmt.Sprintf("%s %s>%s %s", d.Key, d.Old, d.New, strings.Join(d.Topics, ",")))
	}
	return lines
}

func TestInheritedSettingReturnsOrIsNamed(t *testing.T) {
	const hour, day = "3600000", "86400000"
	for name, test := range map[string]struct {
		old, brokers, overrides []string
		isProven                bool
		difference              string
	}{
		"the same defaults":      {},
		"a shorter retention":    {brokers: []string{"log.retention.ms", hour}, overrides: []string{"retention.ms", week}},
		"a size limit":           {brokers: []string{"log.retention.bytes", "10"}, overrides: []string{"retention.bytes", "-1"}},
		"a longer retention":     {old: []string{"retention.ms", day}, difference: "retention.ms 86400000>604800000"},
		"a proven retention":     {old: []string{"retention.ms", day}, isProven: true, overrides: []string{"retention.ms", day}},
		"a wrong size limit":     {old: []string{"retention.bytes", "1"}, difference: "retention.bytes 1>-1"},
		"a wrong retention":      {old: []string{"retention.ms", "1000"}, difference: "retention.ms 1000>604800000"},
		"more in-sync replicas":  {old: []string{"min.insync.replicas", "2"}, difference: "min.insync.replicas 2>1"},
		"a setting that is gone": {old: []string{"message.format.version", "3.0-IV1"}, difference: "message.format.version 3.0-IV1>"},
		"another spelling":       {old: []string{"cleanup.policy", "delete, delete", "retention.bytes", "-2", "min.insync.replicas", "01"}},
		"a small batch limit":    {brokers: []string{"message.max.bytes", "70"}, difference: "max.message.bytes 1048588>70"},
		"the brokers' timestamps": {
			brokers: []string{"log.message.timestamp.type", "LogAppendTime"}, difference: "message.timestamp.type CreateTime>LogAppendTime",
		},
		"the brokers' timestamps, as before": {
			old: []string{"message.timestamp.type", "LogAppendTime"}, brokers: []string{"log.message.timestamp.type", "LogAppendTime"},
		},
		"a wrong retention that the brokers still have": {
			old: []string{"retention.ms", hour}, brokers: []string{"log.retention.ms", hour}, overrides: []string{"retention.ms", "172800000"},
			difference: "retention.ms 3600000>172800000",
		},
	} {
		for _, seesBrokers := range []bool{true, false} {
			t.Run(fmt.Sprint(name, "/", seesBrokers), func(t *testing.T) {
				t.Parallel()
				s := newInheritingScene(t)
				for pair := range slices.Chunk(test.old, 2) {
					s.pins.TopicDefaults[pair[0]] = pair[1]
				}
				for pair := range slices.Chunk(test.brokers, 2) {
					s.setBrokers(pair[0], pair[1])
				}
				if test.isProven {
					s.storeEarlierPins()
				}
				if !seesBrokers {
					s.describeBrokersAs(kerr.ClusterAuthorizationFailed.Code)
				}
				s.before("producing", func() { require.Equal(t, "CreateTime", s.targetSetting("message.timestamp.type")) })

				report, text, err := s.replay()

				require.NoError(t, err)
				require.True(t, report.OK, text)
				require.Equal(t, settingsWith(test.overrides...).GetOverrides(), s.targetOverrides())
				require.Equal(t, "a b c", s.targetValues())
				require.Equal(t, test.difference, strings.TrimSuffix(strings.Join(differences(report), "\n"), " orders"))
				require.Equal(t, test.difference != "", strings.Contains(text, "WARNING"), text)
			})
		}
	}
}

// The records need a segment.bytes of 512.
func TestPrintedCommandLeadsToTheOldValue(t *testing.T) {
	const key = "segment.bytes"
	for name, test := range map[string]struct{ old, want, command string }{
		"the old value takes the records": {old: "1073741824", want: "1073741824"},
		"it is too small too":             {old: "70", want: "512", command: "--add-config segment.bytes=70"},
		"it is the brokers' default":      {old: "60", want: "512", command: "--delete-config segment.bytes"},
		"it is unknown":                   {want: "512"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newInheritingScene(t)
			if test.old != "" {
				s.pins.TopicDefaults[key] = test.old
			}
			s.setBrokers("log."+key, "60")
			var later replay.Changes
			for range 2 {
				report, text, err := s.replay()
				require.NoError(t, err)
				require.Equal(t, map[string]string{key: test.want}, s.targetOverrides())
				_, command, _ := strings.Cut(report.Replay.LaterCommand, "--topic orders ")
				require.Equal(t, test.command, command)
				require.Empty(t, report.Replay.PendingCommand, text)
				later = report.Replay.Settings.Later
			}
			if later.IsZero() {
				return
			}

			change := kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: &test.old}
			if len(later.Delete) > 0 {
				change.Op = kadm.DeleteConfig
			}
			_, err := kadm.NewClient(s.client).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{change}, s.ToTopic)
			require.NoError(t, err)
			require.NotContains(t, s.replayOK(), key, "the operator has run the command")
		})
	}
}

func TestDifferenceIsNamedOnceForAllTopics(t *testing.T) {
	s := newInheritingScene(t)
	s.pins.TopicDefaults["min.insync.replicas"], s.pins.TopicDefaults["segment.ms"] = "2", "5"
	s.addTopic("inherits", 2, "d")
	s.addTopic("overrides", 3, "e").Settings = settingsWith("min.insync.replicas", "3")
	s.AllTopics = true
	report, text, err := s.replay()
	require.NoError(t, err)
	require.Equal(t, []string{"min.insync.replicas 2>1 inherits,orders", "segment.ms 5>604800000 inherits,orders,overrides"}, differences(report))
	require.Contains(t, text, "\nWARNING: min.insync.replicas is 1 instead of 2 in inherits, orders, because the brokers have another default\n"+
		"WARNING: segment.ms is 604800000 instead of 5 in all 3 topics, because the brokers have another default\n")
}

// The overrides of an unfinished topic hide what it inherits.
func TestContinuedReplayChoosesTheSameSettings(t *testing.T) {
	for name, test := range map[string]struct {
		prepare func(*replayScene)
		want    []string
	}{
		"the same retention": {prepare: func(*replayScene) {}},
		"in hours": {prepare: func(s *replayScene) {
			s.describeBrokersAs(0, kmsg.DescribeConfigsResponseResourceConfig{Name: "log.retention.hours", Value: new("168")})
		}},
		"a shorter one": {func(s *replayScene) { s.setBrokers("log.retention.ms", "86400000") }, []string{"retention.ms", week}},
		"an unknown one": {
			func(s *replayScene) { s.describeBrokersAs(kerr.ClusterAuthorizationFailed.Code) }, []string{"retention.ms", week},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newInheritingScene(t)
			test.prepare(s)
			s.storePins()
			ctx, kill := context.WithCancel(t.Context())
			s.before("producing", kill)
			_, err := s.job.Replay(ctx, s.ReplayOptions)
			require.Error(t, err)
			require.NotContains(t, s.replayOK(), "WARNING")
			require.Equal(t, settingsWith(test.want...).GetOverrides(), s.targetOverrides())
		})
	}
}

// An earlier version marked an unfinished topic only with its retention.
func TestReplayFinishesTheTopicOfAnEarlierVersion(t *testing.T) {
	s := newWorkingScene(t, "a b")
	s.createTarget(1, map[string]*string{"retention.ms": new("9223372036854775806")}, "a")
	s.replayOK()
	require.Equal(t, map[string]string{"retention.ms": week}, s.targetOverrides())
}

// A producer that starts after the replay must find the stored settings on every broker.
func TestReplayAwaitsTheSettingsOnEachBroker(t *testing.T) {
	const marker, laggingBroker = "max.compaction.lag.ms", 1
	s := newWorkingScene(t, "a b")
	_, _, err := s.cluster.AddNode(laggingBroker, 9093)
	require.NoError(t, err)
	var staleResponses atomic.Int32
	staleResponses.Store(3)
	s.cluster.ControlKey(kmsg.DescribeConfigs.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		s.cluster.KeepControl()
		topic := s.cluster.TopicInfo(r.(*kmsg.DescribeConfigsRequest).Resources[0].ResourceName)
		if topic == nil || topic.Configs[marker] != nil || s.cluster.CurrentNode() != laggingBroker || staleResponses.Add(-1) < 0 {
			return nil, nil, false
		}
		response := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
		response.Resources = []kmsg.DescribeConfigsResponseResource{{Configs: []kmsg.DescribeConfigsResponseResourceConfig{
			{Name: marker, Value: new("9223372036854775806"), Source: kmsg.ConfigSourceDynamicTopicConfig},
		}}}
		return response, nil, true
	})
	s.replayOK()
	require.Negative(t, staleResponses.Load(), "the replay has ended while a broker had the temporary settings")
}

// The cluster is lost during a replay into it, or before its next pins.
func TestBackupOfAnUnfinishedTopic(t *testing.T) {
	const marker = "9223372036854775806"
	s := newInheritingScene(t)
	s.pins.Partitions[0].Settings = settingsWith(
		"max.compaction.lag.ms", marker, "retention.ms", marker, "message.timestamp.type", "CreateTime", "min.insync.replicas", "2")
	report, text, err := s.replay()
	require.NoError(t, err)
	require.Equal(t, map[string]string{"retention.ms": "-1", "message.timestamp.type": "CreateTime", "min.insync.replicas": "2"}, s.targetOverrides())
	var keys []string
	for _, difference := range report.SettingDifferences {
		keys = append(keys, difference.Key)
	}
	require.Equal(t, []string{"max.compaction.lag.ms", "message.timestamp.type", "retention.ms"}, keys)
	require.Contains(t, text, "retention.ms is -1 instead of the old value in orders, because an earlier replay had not finished the topic")
}

func TestClusterRestrictsTheNewTopic(t *testing.T) {
	newScene := func(t *testing.T) *replayScene {
		t.Parallel()
		s := newInheritingScene(t)
		s.setBrokers("log.retention.ms", "3600000")
		return s
	}
	t.Run("to a limited retention", func(t *testing.T) {
		s := newScene(t)
		s.rejectAlters(kerr.PolicyViolation, "92233")
		s.before("producing", func() { require.Equal(t, week, s.targetSetting("retention.ms")) })
		s.replayOK()
		require.Equal(t, map[string]string{"retention.ms": week}, s.targetOverrides())
	})
	t.Run("to its first settings", func(t *testing.T) {
		s := newScene(t)
		s.rejectAlters(kerr.TopicAuthorizationFailed, "")
		_, _, err := s.replay()
		require.True(t, usage.IsError(err), "%v", err)
		require.ErrorContains(t, err, "grant AlterConfigs")
		require.Empty(t, s.targetValues(), "Kafka would delete them")
	})
}

// Kafka rejects a local retention above the total one, and a new topic has the default for that at first.
func TestSettingThatDependsOnAnInheritedOneReturns(t *testing.T) {
	const tenDays, month = "864000000", "2592000000"
	s := newInheritingScene(t)
	s.pins.TopicDefaults["retention.ms"] = month
	s.pins.Partitions[0].Settings = settingsWith("local.retention.ms", tenDays, "message.timestamp.before.max.ms", week)
	s.cluster.ControlKey(kmsg.CreateTopics.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		s.cluster.KeepControl()
		response := r.ResponseKind().(*kmsg.CreateTopicsResponse)
		response.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: s.ToTopic, ErrorCode: kerr.InvalidConfig.Code}}
		isLocal := func(c kmsg.CreateTopicsRequestTopicConfig) bool { return c.Name == "local.retention.ms" }
		return response, nil, slices.ContainsFunc(r.(*kmsg.CreateTopicsRequest).Topics[0].Configs, isLocal)
	})
	s.before("producing", func() {
		require.Equal(t, tenDays, s.targetSetting("local.retention.ms"), "the disks would get all records")
		require.Equal(t, "9223372036854775807", s.targetSetting("message.timestamp.before.max.ms"), "a long replay would reach the limit")
	})
	require.NotContains(t, s.replayOK(), "WARNING")
	require.Equal(t, map[string]string{"local.retention.ms": tenDays, "message.timestamp.before.max.ms": week, "retention.ms": month}, s.targetOverrides())
}

// The advice to delete the override would lower the value.
func TestExistingTopicKeepsAnOverrideWithTheOldValue(t *testing.T) {
	s := newInheritingScene(t)
	s.pins.TopicDefaults["min.insync.replicas"] = "2"
	s.createTarget(1, map[string]*string{"min.insync.replicas": new("2")})
	require.NotContains(t, s.replayOK(), "WARNING")
}

func TestDeselectedTopicHasItsSettings(t *testing.T) {
	s := newWorkingScene(t, "a")
	s.pins.Partitions[0].BackedUp = false
	s.replayOK()
	require.Equal(t, map[string]string{"retention.ms": week}, s.targetOverrides())
}

func TestReplayWarnsOnceOfDeselectedTopics(t *testing.T) {
	const warning = "WARNING: the later records and settings of a deselected topic have no backup, and are not replayed: "
	for _, isDryRun := range []bool{true, false} {
		s := newWorkingScene(t, "a")
		s.pins.Partitions[0].BackedUp = false
		s.addTopic("audit", 2, "b").BackedUp = false
		s.addTopic("selected", 3, "c")
		s.DryRun, s.ToTopic = isDryRun, "copy"
		require.Contains(t, s.replayOK(), warning+"orders\n")

		s.AllTopics = true
		text := s.replayOK()
		require.Contains(t, text, warning+"audit, orders\n")
		require.Equal(t, 1, strings.Count(text, "deselected"))
	}
}

// The guide deletes a topic once this dry run has passed.
func TestDeselectedTopicFailsWithIncludeDeleted(t *testing.T) {
	s := newWorkingScene(t, "a")
	s.DryRun, s.IncludeDeleted, s.ToTopic = true, true, "copy"
	s.replayOK()
	s.pins.Partitions[0].BackedUp = false
	report, text, err := s.replay()
	require.NoError(t, err)
	require.False(t, report.OK)
	require.Contains(t, text, "POSSIBLE DATA LOSS: orders: it is deselected")
}

func TestDryRunSaysWhatItCouldNotCheck(t *testing.T) {
	s := newInheritingScene(t)
	s.pins.Partitions[0].PartitionCount = 50
	s.setBrokers("log.retention.ms", "3600000")
	s.cluster.ControlKey(kmsg.CreateTopics.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		request := r.(*kmsg.CreateTopicsRequest)
		if !request.ValidateOnly || request.Topics[0].NumPartitions != 1 {
			t.Errorf("the request uses up the quota: %+v", request)
		}
		return nil, nil, false
	})
	s.DryRun = true
	report, text, err := s.replay()
	require.NoError(t, err)
	require.Contains(t, text, "Would create topic orders with 50 partitions")
	require.Equal(t, week, report.Replay.Settings.Overrides["retention.ms"])
	require.Contains(t, text, "has not checked what a new topic inherits")
	require.Empty(t, differences(report))
	require.Nil(t, s.cluster.TopicInfo(s.ToTopic))
}

// Kafka's quota is a token bucket that a request may overdraw. The second topic waits for longer than any other request may take.
func TestReplayWaitsForTheQuota(t *testing.T) {
	for _, throttle := range []time.Duration{5 * time.Minute, 2 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			s := newWorkingScene(t, "")
			s.addTopic("second", 2)
			s.AllTopics = true
			var refilled time.Time
			var requests atomic.Int32
			s.cluster.ControlKey(kmsg.CreateTopics.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
				s.cluster.KeepControl()
				requests.Add(1)
				if !time.Now().Before(refilled) {
					refilled = time.Now().Add(throttle)
					return nil, nil, false
				}
				response := r.ResponseKind().(*kmsg.CreateTopicsResponse)
				response.ThrottleMillis = int32(time.Until(refilled).Milliseconds())
				response.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: "second", ErrorCode: kerr.ThrottlingQuotaExceeded.Code}}
				return response, nil, true
			})
			var waits []string
			s.OnWait = func(reason string) { waits = append(waits, reason) }

			_, text, err := s.replay()

			if throttle > time.Hour {
				require.Error(t, err)
				require.Contains(t, text, "raise this client's controller_mutation_rate")
				return
			}
			require.NoError(t, err)
			require.NotNil(t, s.cluster.TopicInfo("second"))
			require.Len(t, waits, 1)
			require.Contains(t, waits[0], "controller_mutation_rate")
			require.EqualValues(t, 3, requests.Load(), "one for each topic, and the throttled one")
		})
	}
}

// Only a retention that has lasted for a day may delete replayed records. Each of its three settings counts, and also an inherited one.
func TestRecentlyChangedRetentionIsNotProven(t *testing.T) {
	before := map[string]string{"retention.ms": week, "retention.bytes": "-1", "cleanup.policy": "delete"}
	for key, value := range map[string]string{"retention.ms": "1", "retention.bytes": "1", "cleanup.policy": "compact,delete"} {
		earlier := &framev1.TopicSettings{Defaults: before}
		require.True(t, replay.HaveSameRetention(earlier, settingsWith("retention.ms", week, "retention.bytes", "-1", "cleanup.policy", "delete")))
		require.False(t, replay.HaveSameRetention(earlier, &framev1.TopicSettings{Defaults: before, Overrides: map[string]string{key: value}}), key)
	}
}

// The first partition's leader can crash before it has stored a new topic's settings, and the topic be deselected before the next one has.
func TestTopicWithoutStoredSettingsFails(t *testing.T) {
	const loss = "POSSIBLE DATA LOSS: audit: the backup lacks its settings"
	for name, change := range map[string]func(*replayScene, *framev1.Pin){
		"selected":   func(*replayScene, *framev1.Pin) {},
		"deselected": func(_ *replayScene, pin *framev1.Pin) { pin.BackedUp = false },
		"deleted": func(s *replayScene, pin *framev1.Pin) {
			s.pins.DeletedTopics = []*framev1.DeletedTopic{{TopicId: pin.GetTopicId()}}
		},
		"storage format 1": func(s *replayScene, _ *framev1.Pin) { s.pins.TopicDefaults = nil },
	} {
		inGroupsScene(t, name, func(t *testing.T, s *replayScene) {
			s.snapshot = &groupstoretest.Snapshot{Broker: 1}
			pin := s.addTopic("audit", 2, "b")
			pin.Settings = nil
			change(s, pin)

			text, err := s.verify()
			if pin.GetBackedUp() && s.pins.DeletedTopics == nil {
				require.ErrorIs(t, err, ErrAtRisk)
				require.Contains(t, text, "UNKNOWN SETTINGS: audit")
			} else {
				require.NoError(t, err, text)
			}
			s.replayOK() // The other topic is not affected.

			s.Topic, s.ToTopic = "audit", "audit"
			report, text, err := s.replay()
			require.NoError(t, err)
			require.False(t, report.OK)
			require.Contains(t, text, loss)
			require.Equal(t, "b", s.targetValues())
		})
	}
}
