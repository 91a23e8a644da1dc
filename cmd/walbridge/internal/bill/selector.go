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
	excluded := clientIDPrefixes(s.consumersWithQuota())
	next := s.clone()
	redirected := clientSet{}
	for i := range next.flows {
		f := &next.flows[i]
		isExcluded := slices.ContainsFunc(excluded, func(prefix string) bool { return strings.HasPrefix(f.Client.Name, prefix) })
		if !f.isRedirectable || f.IsUnknown() || isExcluded {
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
		Steps:    []Step{s.in.Tools.Set(model.SelectorKey, "true")},
		Undo:     []Step{s.in.Tools.Set(model.SelectorKey, "false")},
	}
	if s.cluster.Quotas.IsUnknown {
		action.Caveat += " The quotas could not be read; exclude the consumers that have a consumer_byte_rate, which applies per broker."
	}
	if len(excluded) > 0 {
		action.excludeClients(s.in, excluded)
	}
	return action, next
}

// excludeClients adds the steps that extend the brokers' list of excluded clients before the selector is enabled.
func (a *Action) excludeClients(in *Input, prefixes []string) {
	current, _ := in.Agents.Setting(model.ExcludedClientsKey)
	var patterns []string
	undo := in.Tools.Unset(model.ExcludedClientsKey)
	if current != "" {
		current = strings.TrimSuffix(strings.TrimPrefix(current, "["), "]")
		patterns = []string{current}
		undo = in.Tools.Set(model.ExcludedClientsKey, "["+current+"]")
	}
	for _, prefix := range prefixes {
		patterns = append(patterns, prefixPattern(prefix))
	}
	a.Steps = slices.Insert(a.Steps, 0, in.Tools.Set(model.ExcludedClientsKey, "["+strings.Join(patterns, ",")+"]"))
	a.Undo = append(a.Undo, undo)
}

// specialCharacter matches the characters that a regular expression, a list or kafka-configs.sh could misread.
var specialCharacter = regexp.MustCompile(`[^A-Za-z0-9_-]`)

// prefixPattern returns a Java regular expression for the client ids that start with a prefix.
func prefixPattern(prefix string) string {
	escape := func(character string) string { return fmt.Sprintf(`\x{%x}`, []rune(character)[0]) }
	return specialCharacter.ReplaceAllStringFunc(prefix, escape) + ".*"
}

// clientIDPrefixes returns the distinct names of the clients' applications, with which their client ids start.
func clientIDPrefixes(clients []ledger.Client) (prefixes []string) {
	for _, c := range clients {
		prefixes = append(prefixes, c.Name)
	}
	slices.Sort(prefixes)
	return slices.Compact(prefixes)
}

// consumersWithQuota returns the listed consumers that the selector could redirect, and that have a byte-rate quota.
func (s *state) consumersWithQuota() []ledger.Client {
	consumers := clientSet{}
	for _, f := range s.flows {
		if f.isRedirectable && f.Topic != "" {
			consumers[f.Client] = true
		}
	}
	var limited []model.QuotaEntity
	for _, entity := range s.cluster.Quotas.Consumers {
		entity.ClientID = ledger.NewApplication("", entity.ClientID).Name
		limited = append(limited, entity)
	}
	return slices.DeleteFunc(consumers.sorted(), func(c ledger.Client) bool {
		return !slices.ContainsFunc(limited, func(entity model.QuotaEntity) bool {
			isUser := entity.User == "" || entity.User == cmp.Or(c.Principal, "ANONYMOUS")
			return isUser && (entity.ClientID == "" || entity.ClientID == c.Name)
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
