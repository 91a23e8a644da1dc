package azure

import (
	"context"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/service"
)

// Account holds the storage account settings that affect latency and cost.
type Account struct {
	// Premium reports whether it is a premium block blob account.
	Premium bool
	// SKU is the account's kind of redundancy, such as Premium_ZRS.
	SKU string
	// SoftDeleteRetention is how long deleted blobs are retained and billed.
	SoftDeleteRetention time.Duration
}

// Account fetches the account's settings. It fails with ErrDenied if the daemon's role cannot read them.
func (b *Bucket) Account(ctx context.Context) (a Account, err error) {
	err = do(ctx, func(ctx context.Context) error {
		info, getErr := b.service.GetAccountInfo(ctx, nil)
		if getErr != nil {
			return getErr
		}
		a.Premium = info.AccountKind != nil && *info.AccountKind == service.AccountKindBlockBlobStorage
		if info.SKUName != nil {
			a.SKU = string(*info.SKUName)
		}
		settings, getErr := b.service.GetProperties(ctx, nil)
		if getErr != nil {
			return getErr
		}
		policy := settings.DeleteRetentionPolicy
		isEnabled := policy != nil && policy.Enabled != nil && *policy.Enabled
		if isEnabled && policy.Days != nil {
			a.SoftDeleteRetention = time.Duration(*policy.Days) * 24 * time.Hour
		}
		return nil
	})
	if err != nil {
		return Account{}, b.wrapError("get account settings for", "", err)
	}
	return a, nil
}
