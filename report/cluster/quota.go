package cluster

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Quotas describes a cluster's quotas that limit consumers. They matter because such a quota applies to each broker
// separately. A consumer that the replica selector redirects reads from fewer brokers, and so loses part of its allowance.
type Quotas struct {
	// Consumers has one entity for each quota.
	Consumers []QuotaEntity
	// IsUnknown is set if the quotas could not be read.
	IsUnknown bool
}

// QuotaEntity selects the clients to which a quota applies. An empty field matches any value.
type QuotaEntity struct {
	User     string
	ClientID string
}

// describeQuotas returns the cluster's quotas for consumers. That needs DescribeConfigs on the cluster. Only the advice for the
// replica selector depends on the quotas, so a failure is not an error, and just marks the quotas as unknown.
func describeQuotas(ctx context.Context, client *kgo.Client) Quotas {
	const isStrict = false // Without any filter, a query that is not strict matches all quotas.
	described, err := kadm.NewClient(client).DescribeClientQuotas(ctx, isStrict, nil)
	if err != nil {
		return Quotas{IsUnknown: true}
	}
	return consumerQuotas(described)
}

// consumerQuotas returns those of the described quotas that have a consumer_byte_rate or a request_percentage.
func consumerQuotas(described kadm.DescribedClientQuotas) Quotas {
	limitsConsumers := func(value kadm.ClientQuotaValue) bool {
		return value.Key == "consumer_byte_rate" || value.Key == "request_percentage"
	}
	var quotas Quotas
	for _, quota := range described {
		if slices.ContainsFunc(quota.Values, limitsConsumers) {
			quotas.Consumers = append(quotas.Consumers, parseQuotaEntity(quota.Entity))
		}
	}
	return quotas
}

func parseQuotaEntity(components kadm.ClientQuotaEntity) QuotaEntity {
	var entity QuotaEntity
	for _, component := range components {
		if component.Name == nil { // This is a default quota, which applies to every user or to every client id.
			continue
		}
		switch component.Type {
		case "user":
			entity.User = *component.Name
		case "client-id":
			entity.ClientID = *component.Name
		}
	}
	return entity
}
