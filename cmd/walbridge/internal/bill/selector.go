package bill

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/ledger"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/model"
)

// useSelector proposes to enable the replica selector, except for the consumers that have a quota.
func useSelector(s *state, _ float64) (Action, *state) {
	if s.in.Agents.IsEnabled(model.SelectorKey) {
		return Action{}, s
	}
	limited := s.consumersWithQuota()
	excluded := clientSet{}
	next := s.clone()
	redirected := clientSet{}
	for i := range next.flows {
		f := &next.flows[i]
		if !f.isRedirectable {
			continue
		}
		if f.Topic != "" && isExcluded(f.Client, limited) {
			excluded[f.Client] = true
			continue
		}
		if f.HasUnknownZone() || f.Client.Library.MayIgnoreRedirects() {
			continue
		}
		f.usesFollowers = true
		if f.IsCrossAZ() && next.placements[f.placement].hasReplicaIn(f.PeerZone) {
			f.BrokerZone = f.PeerZone
			if f.Topic != "" {
				redirected[f.Client] = true
			}
		}
	}
	action := Action{
		Kind:     "selector",
		Title:    "Let consumers fetch from a replica in their own zone",
		Caveat:   "Consumers see records a few milliseconds later, and followers send up to twice as many fetches.",
		Affected: parties(nil, redirected),
		Undo:     []Step{s.in.Tools.Set(model.SelectorKey, "false")},
	}
	if s.cluster.Quotas.IsUnknown {
		action.Caveat += " The quotas could not be read; exclude the consumers that have a consumer_byte_rate, which applies per broker."
	}
	if len(excluded) > 0 {
		action.excludeClients(s.in, limited)
		var names []string
		for _, c := range excluded.sorted() {
			names = append(names, c.Application.String())
		}
		action.Caveat += " Because of quotas, the steps exclude " + strings.Join(slices.Compact(names), ", ") +
			", and any later client whose id matches the same patterns."
	}
	action.Steps = append(action.Steps, s.in.Tools.Set(model.SelectorKey, "true"))
	return action, next
}

// isExcluded reports whether the steps that exclude the consumers with a quota also exclude a client.
func isExcluded(c ledger.Client, limited []ledger.Client) bool {
	return slices.ContainsFunc(limited, func(other ledger.Client) bool {
		return c.Application == other.Application || other.Name != "" && strings.HasPrefix(c.Name, other.Name)
	})
}

// excludeClients adds the steps that extend the brokers' list of excluded clients. A client id starts with the name of its
// application. That name is empty for an id such as a UUID, and a pattern for it would exclude every client.
func (a *Action) excludeClients(in *Input, clients []ledger.Client) {
	var patterns []string
	hasUnnamed := false
	for _, c := range clients {
		if c.Name == "" {
			hasUnnamed = true
		} else {
			patterns = append(patterns, prefixPattern(c.Name))
		}
	}
	if len(patterns) > 0 {
		slices.Sort(patterns)
		a.extendList(in, model.ExcludedClientsKey, slices.Compact(patterns))
	}
	if hasUnnamed {
		a.Steps = append(a.Steps, Step{Text: "Some consumers with a quota have a client id without a name, such as a UUID. Add " +
			"their ids to " + model.ExcludedClientsKey + ", or raise their quota, before the next step."})
		a.Undo = append(a.Undo, Step{Text: "Remove the client ids that you added to " + model.ExcludedClientsKey + "."})
	}
}

// specialCharacter matches the characters that a regular expression, a list or kafka-configs.sh could misread.
var specialCharacter = regexp.MustCompile(`[^A-Za-z0-9_-]`)

// prefixPattern returns a Java regular expression for the client ids that start with a prefix.
func prefixPattern(prefix string) string {
	escape := func(character string) string { return fmt.Sprintf(`\x{%x}`, []rune(character)[0]) }
	return specialCharacter.ReplaceAllStringFunc(prefix, escape) + ".*"
}

// consumersWithQuota returns the listed consumers that the selector could redirect, and that have a byte-rate quota.
func (s *state) consumersWithQuota() []ledger.Client {
	consumers := clientSet{}
	for _, f := range s.flows {
		if f.isRedirectable && f.Topic != "" {
			consumers[f.Client] = true
		}
	}
	// names has the application of each entity's client id.
	names := map[string]string{}
	for _, entity := range s.cluster.Quotas.Consumers {
		names[entity.ClientID] = ledger.NewApplication("", entity.ClientID).Name
	}
	return slices.DeleteFunc(consumers.sorted(), func(c ledger.Client) bool {
		return !slices.ContainsFunc(s.cluster.Quotas.Consumers, func(entity model.QuotaEntity) bool {
			isUser := entity.User == "" || entity.User == cmp.Or(c.Principal, "ANONYMOUS")
			return isUser && (entity.ClientID == "" || names[entity.ClientID] == c.Name)
		})
	})
}

// quotaNotes names the consumers that [useSelector] leaves out.
func (s *state) quotaNotes() []string {
	var names []string
	for _, c := range s.consumersWithQuota() {
		names = append(names, c.Application.String())
	}
	if len(names) == 0 || s.in.Agents.IsEnabled(model.SelectorKey) {
		return nil
	}
	return []string{"the advice for the selector leaves out the consumers with a consumer_byte_rate: " + List(slices.Compact(names)) +
		". That quota applies per broker, so they would keep only one zone's share of it. Raise it before you redirect them"}
}
