package model

// ExcludedClientsKey is the broker property that lists the client ids that the replica selector does not redirect.
const ExcludedClientsKey = "walbridge.selector.exclude.clients"

// Quotas are a cluster's consumer_byte_rate quotas.
type Quotas struct {
	Consumers []QuotaEntity
	// IsUnknown is set if they could not be read.
	IsUnknown bool
}

// QuotaEntity selects the clients to which a quota applies. An empty field matches any value.
type QuotaEntity struct{ User, ClientID string }
