# Prices of cross-AZ traffic and buckets. `prices` applies to both storage classes, `zonal` and `regional` to one.
#
# Each price has a source and the date on which it was listed. Unknown prices are omitted, and `walbridge savings`
# reports them. Prices are in US dollars before discounts; a billed GB is 2^30 bytes (https://aws.amazon.com/s3/faqs/).
# price.go describes the keys.
#
# The first cloud whose `racks` pattern matches all of the cluster's racks applies.
clouds:
  - name: aws-us-east-1
    racks: 'us-east-1[a-f]|use1-az\d'
    prices:
      # $0.01 for each direction.
      cross_az_gb: {usd: 0.02, date: 2026-04-16, source: "https://www.automq.com/blog/kafka-cross-az-hidden-cost"}
    zonal:
      # S3 Express One Zone, after the April 2025 price cut.
      write_1000: {usd: 0.00113, date: 2025-04-10, source: "https://aws.amazon.com/s3/faqs/"}
      read_1000: {usd: 0.00003, date: 2025-04-10, source: "https://aws.amazon.com/s3/faqs/"}
      written_gb: {usd: 0.0032, date: 2025-04-10, source: "https://aws.amazon.com/s3/faqs/"}
      read_gb: {usd: 0.0006, date: 2025-04-10, source: "https://aws.amazon.com/s3/faqs/"}
      stored_gb_month: {usd: 0.11, date: 2025-04-10, source: "https://aws.amazon.com/s3/faqs/"}
      # According to an AWS engineer. All savings depend on this; docs/guides/savings.md describes how to verify it.
      bucket_cross_az_gb: {usd: 0, date: 2026-07-19, source: "https://github.com/aws-samples/sample-s3-hybrid-cache/issues/13"}
    regional:
      # S3 Standard. The source is second hand. It lists no per-GB charge within a region.
      write_1000: &write {usd: 0.005, date: 2026-06, source: "https://github.com/reisepass/zeropg/blob/0efecb6662e3/COST-MODEL.md"}
      read_1000: &read {usd: 0.0004, date: 2026-06, source: "https://github.com/reisepass/zeropg/blob/0efecb6662e3/COST-MODEL.md"}
      stored_gb_month: {usd: 0.023, date: 2026-06, source: "https://github.com/reisepass/zeropg/blob/0efecb6662e3/COST-MODEL.md"}
      written_gb: &free {usd: 0, date: 2026-06, source: "https://github.com/reisepass/zeropg/blob/0efecb6662e3/COST-MODEL.md"}
      read_gb: *free
      bucket_cross_az_gb: *free

  # Request and storage prices vary across the other regions.
  - name: aws
    racks: '(us|ca|mx|sa|eu|il|me|af|ap)-(north|south|east|west|central)+-\d[a-z]|(us|ca|mx|sa|eu|il|me|af|ap)[nsewc]{1,2}\d-az\d'
    prices:
      cross_az_gb: {usd: 0.02, date: 2026-04-16, source: "https://www.automq.com/blog/kafka-cross-az-hidden-cost"}
    zonal:
      bucket_cross_az_gb: {usd: 0, date: 2026-07-19, source: "https://github.com/aws-samples/sample-s3-hybrid-cache/issues/13"}
    regional: {written_gb: *free, read_gb: *free, bucket_cross_az_gb: *free}

  - name: gcp
    racks: '[a-z]+-[a-z]+\d+-[a-z]'
    prices:
      cross_az_gb: {usd: 0.01, date: 2026-09-20, source: "https://cloud.google.com/vpc/network-pricing"}
    zonal:
      # Rapid buckets: $0.000150685 per GB-hour. No source is known for the prices of operations and cross-AZ reads.
      stored_gb_month: {usd: 0.11, date: 2026-09-20, source: "https://cloud.google.com/storage/pricing"}
    regional:
      # Standard storage. https://cloud.google.com/storage/pricing-examples has the same prices for us-east1.
      write_1000: *write
      read_1000: *read
      stored_gb_month: {usd: 0.02, date: 2026-06, source: "https://github.com/reisepass/zeropg/blob/0efecb6662e3/COST-MODEL.md"}
      written_gb: *free
      read_gb: *free
      bucket_cross_az_gb: *free

  - name: azure
    racks: '[a-z]*(us|europe|asia|india|central|north|south|east|west)\d?-[123]'
    prices:
      cross_az_gb: {usd: 0, date: 2026-12-17, source: "https://docs.azure.cn/en-us/availability-zones/az-overview"}

# Managed services, by the host names of their brokers.
managed:
  - name: Amazon MSK
    hosts: '.+\.kafka(-serverless)?\.[a-z0-9-]+\.amazonaws\.com(\.cn)?'
    # MSK does not charge for replication traffic.
    source: "https://www.automq.com/blog/amazon-msk-data-transfer-modeling-for-platform-architects"
