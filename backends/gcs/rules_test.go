package gcs_test

import (
	"reflect"
	"testing"
	"time"

	"cloud.google.com/go/storage"

	"github.com/walbridge/walbridge/backends/gcs"
)

func TestRules(t *testing.T) {
	remove := storage.LifecycleAction{Type: storage.DeleteAction}
	rule := func(c storage.LifecycleCondition) storage.BucketAttrs {
		return storage.BucketAttrs{Lifecycle: storage.Lifecycle{Rules: []storage.LifecycleRule{{Action: remove, Condition: c}}}}
	}
	const day = 24 * time.Hour
	for name, tc := range map[string]struct {
		attrs storage.BucketAttrs
		want  gcs.Rules
	}{
		"none":           {},
		"by age":         {rule(storage.LifecycleCondition{AgeInDays: 2}), gcs.Rules{Expirations: []time.Duration{2 * day}}},
		"everything":     {rule(storage.LifecycleCondition{AllObjects: true}), gcs.Rules{Expirations: []time.Duration{0}}},
		"ours":           {rule(storage.LifecycleCondition{AgeInDays: 1, MatchesPrefix: []string{"x", "wal/c"}}), gcs.Rules{Expirations: []time.Duration{day}}},
		"another prefix": {rule(storage.LifecycleCondition{AgeInDays: 1, MatchesPrefix: []string{"walrus/"}}), gcs.Rules{}},
		"old versions":   {rule(storage.LifecycleCondition{AgeInDays: 1, NumNewerVersions: 1}), gcs.Rules{}},
		"another class": {storage.BucketAttrs{Lifecycle: storage.Lifecycle{Rules: []storage.LifecycleRule{{
			Action: storage.LifecycleAction{Type: storage.SetStorageClassAction}}}}}, gcs.Rules{}},
		"kept": {storage.BucketAttrs{VersioningEnabled: true, SoftDeletePolicy: &storage.SoftDeletePolicy{RetentionDuration: 7 * day}},
			gcs.Rules{SoftDeleteRetention: 7 * day, Versions: true}},
	} {
		if got := gcs.RulesOf(&tc.attrs, "wal"); !reflect.DeepEqual(got, tc.want) {
			t.Errorf("%s: %+v, want %+v", name, got, tc.want)
		}
	}
}
