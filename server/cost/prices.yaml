# The list prices of cross-AZ traffic and of buckets, in US dollars before discounts.
#
# Each entry of `clouds` is a price list:
#
#   name      The value of --cloud.
#   racks     A regular expression for the names of the zones. A cluster gets the first list that matches all its racks.
#   prices    The prices that do not depend on the storage class.
#   zonal     The prices of zonal buckets: S3 Express One Zone and GCS Rapid.
#   regional  The prices of regional buckets: S3 Standard and regional GCS.
#   assume    The name of an earlier list, which supplies the missing prices. `walbridge savings` and `walbridge status`
#             label those prices as assumed.
#
# Each price has its source, and the date on which the source listed it. `billingUnits` in price.go describes the keys
# of the prices. A billed GB is 2^30 bytes (https://aws.amazon.com/s3/faqs/).
clouds:
  - name: aws-us-east-1
    racks: 'us-east-1[a-f]|use1-az\d'
    prices:
      # The sender and the receiver each pay $0.01, under the usage type DataTransfer-Regional-Bytes.
      cross_az_gb: &ec2 {usd: 0.02, date: 2026-09-16, source: "https://aws.amazon.com/ec2/pricing/on-demand/"}
    zonal:
      # The comments give the usage types in the offer AmazonS3 of the AWS Price List API.
      write_1000: {usd: 0.00113, date: 2026-09-28, source: &s3 "https://aws.amazon.com/s3/pricing/"} # Requests-XZ-Tier1
      read_1000: {usd: 0.00003, date: 2026-09-28, source: *s3} # Requests-XZ-Tier2
      written_gb: {usd: 0.0032, date: 2026-09-28, source: *s3} # Upload-XZ
      read_gb: {usd: 0.0006, date: 2026-09-28, source: *s3} # Retrieval-XZ
      stored_gb_month: {usd: 0.11, date: 2026-09-28, source: *s3} # TimedStorage-XZ-ByteHrs
      # The price list exempts the transfer from a bucket to any AWS service in the bucket's region. An AWS engineer
      # confirms this for S3 Express in https://github.com/aws-samples/sample-s3-hybrid-cache/issues/13.
      # Every saving on S3 Express depends on this price. `walbridge trial` lets you verify it on your own bill.
      bucket_cross_az_gb: &s3free {usd: 0, date: 2026-09-28, source: *s3}
    regional:
      write_1000: {usd: 0.005, date: 2026-09-28, source: *s3} # Requests-Tier1
      read_1000: {usd: 0.0004, date: 2026-09-28, source: *s3} # Requests-Tier2
      stored_gb_month: {usd: 0.023, date: 2026-09-28, source: *s3} # TimedStorage-ByteHrs
      written_gb: *s3free
      read_gb: *s3free
      bucket_cross_az_gb: *s3free

  # The other commercial regions. Their prices for requests and storage vary, and we have no source for them.
  - name: aws
    racks: '(us|ca|mx|sa|eu|il|me|af|ap)-(north|south|east|west|central)+-\d[a-z]|(us|ca|mx|sa|eu|il|me|af|ap)[nsewc]{1,2}\d-az\d'
    assume: aws-us-east-1
    prices:
      cross_az_gb: *ec2 # The page has one price for the transfer within a region.
    zonal:
      bucket_cross_az_gb: *s3free
    regional:
      written_gb: *s3free
      read_gb: *s3free
      bucket_cross_az_gb: *s3free

  - name: gcp
    racks: '[a-z]+-[a-z]+\d+-[a-z]'
    prices:
      cross_az_gb: {usd: 0.01, date: 2026-09-20, source: "https://cloud.google.com/vpc/network-pricing"}
    zonal:
      # The prices dated 2026-12 were read in that month, from a copy of the page that has no date.
      #
      # 1,000 writes to an open object cost $0.000625, and creating 1,000 objects costs $0.00113. We assume one object
      # for 64 writes, because some objects expire before they are full: 0.000625 + 0.00113 / 64 = 0.000643.
      write_1000: {usd: 0.000643, date: 2026-12, source: &gcs "https://cloud.google.com/storage/pricing"}
      # 1,000 reads from an open object cost $0.00002. Opening an object 1,000 times costs $0.0002, or nothing with a read
      # handle. We assume that one read in 16 has no handle: 0.00002 + 0.0002 / 16 = 0.0000325.
      read_1000: {usd: 0.0000325, date: 2026-12, source: *gcs}
      written_gb: {usd: 0.0032, date: 2026-12, source: *gcs}
      read_gb: {usd: 0.0006, date: 2026-12, source: *gcs}
      # The transfer between the zones of a region is free.
      bucket_cross_az_gb: {usd: 0, date: 2026-12, source: *gcs}
      # $0.000150685 per GB and hour, times 730 hours.
      stored_gb_month: {usd: 0.11, date: 2026-09-20, source: *gcs}
    regional:
      # These are the prices for us-east1.
      write_1000: {usd: 0.005, date: 2026-06, source: &examples "https://cloud.google.com/storage/pricing-examples"}
      read_1000: {usd: 0.0004, date: 2026-06, source: *examples}
      stored_gb_month: {usd: 0.02, date: 2026-06, source: *examples}
      written_gb: {usd: 0, date: 2026-06, source: *examples}
      read_gb: {usd: 0, date: 2026-06, source: *examples}
      bucket_cross_az_gb: {usd: 0, date: 2026-06, source: *examples}

  # Cross-AZ traffic is free, so the relay saves nothing, and the prices of buckets do not matter.
  - name: azure
    racks: '[a-z]*(us|europe|asia|india|central|north|south|east|west)\d?-[123]'
    prices:
      cross_az_gb: {usd: 0, date: 2026-12-17, source: "https://docs.azure.cn/en-us/availability-zones/az-overview"}

# Managed Kafka services, which cannot load the agent. `hosts` is a regular expression for their brokers' host names.
managed:
  - name: Amazon MSK
    hosts: '.+\.kafka(-serverless)?\.[a-z0-9-]+\.amazonaws\.com(\.cn)?'
    # MSK does not charge for replication traffic.
    source: "https://aws.amazon.com/msk/pricing/"
