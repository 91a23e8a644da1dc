package savings

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/model"
)

// describeQuotas needs DescribeConfigs on the cluster. Only one action depends on the result, so a failure is not an error.
func describeQuotas(ctx context.Context, client *kgo.Client) model.Quotas {
	described, err := kadm.NewClient(client).DescribeClientQuotas(ctx, false, nil)
	if err != nil {
		return model.Quotas{IsUnknown: true}
	}
	return consumerQuotas(described)
}

func consumerQuotas(described kadm.DescribedClientQuotas) (quotas model.Quotas) {
	for _, quota := range described {
		if !slices.ContainsFunc(quota.Values, func(v kadm.ClientQuotaValue) bool { return v.Key == "consumer_byte_rate" }) {
			continue
		}
		var entity model.QuotaEntity
		for _, component := range quota.Entity {
			switch {
			case component.Name == nil: // The default applies to every user or client id.
			case component.Type == "user":
				entity.User = *component.Name
			case component.Type == "client-id":
				entity.ClientID = *component.Name
			}
		}
		quotas.Consumers = append(quotas.Consumers, entity)
	}
	return quotas
}
