package catalog

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// SettingsOf returns a topic's settings, or nil. Their defaults have every value that the topic inherits from the broker of its pin,
// unless hasAllDefaults is false: earlier versions stored only three.
func (p *Pins) SettingsOf(topic TopicID) (settings *framev1.TopicSettings, hasAllDefaults bool) {
	pin := p.Of(topic, 0)
	if pin.GetSettings() == nil {
		return nil, false
	}
	settings = proto.CloneOf(pin.GetSettings())
	ofBroker := p.sets[p.authors[pin]].GetTopicDefaults()
	inherited := map[string]string{}
	for key, value := range ofBroker {
		if _, isOverridden := settings.GetOverrides()[key]; !isOverridden && !slices.Contains(settings.GetOmittedKeys(), key) {
			inherited[key] = value
		}
	}
	maps.Copy(inherited, settings.GetDefaults())
	settings.Defaults = inherited
	return settings, len(ofBroker) > 0
}

// HasSettings reports whether any broker has stored settings. The earliest builds stored none.
func (p *Pins) HasSettings() bool {
	hasSettings := func(pin *framev1.Pin) bool { return pin.GetSettings() != nil }
	for _, set := range p.sets {
		if len(set.GetTopicDefaults()) > 0 || slices.ContainsFunc(set.GetPartitions(), hasSettings) {
			return true
		}
	}
	return false
}

// keepDeselectedSettings adds to a broker's new pins the last stored settings of deselected topics, whose records stay in the backup.
// It also records when each topic was selected or deselected. It replaces the pins that it changes.
func (p *Pins) keepDeselectedSettings(pins map[partitionKey]*framev1.Pin) {
	for key, pin := range pins {
		stored, settings := p.latest.at(key).message, pin.GetSettings()
		if settings == nil && !IsSelected(pin) {
			settings = stored.GetSettings()
		}
		if settings == nil {
			continue
		}
		changedAtMs := pin.GetReportedAtMs()
		if stored != nil && IsSelected(stored) == IsSelected(pin) {
			changedAtMs = stored.GetSettings().GetSelectionChangedAtMs()
		}
		pins[key] = proto.CloneOf(pin)
		pins[key].Settings = proto.CloneOf(settings)
		pins[key].Settings.SelectionChangedAtMs = changedAtMs
	}
}

// wasSelected reports whether a topic has been deselected, and so may have records in the backup.
func (p *Pins) wasSelected(topic TopicID) bool {
	first := p.Of(topic, 0)
	return first.GetSettings() != nil && !IsSelected(first)
}
