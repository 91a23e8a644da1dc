name: Trial result
description: Share the result of walbridge trial on a real cloud, whether it is good or bad.
title: "Trial: "
body:
  - type: markdown
    attributes:
      value: |
        Walbridge's figures come from simulated buckets, so every real measurement helps. `docs/guides/trial.md` describes the procedure.

        The JSON output has no account, bucket, key, host or endpoint name. **The messages on standard error do have such names**, so
        do not paste them unedited.
  - type: textarea
    id: report
    attributes:
      label: Output of walbridge trial --output json
      render: json
    validations:
      required: true
  - type: textarea
    id: test-bucket
    attributes:
      label: The final report of make test-bucket
      description: Only the lines from "Report" to "End of the report". The output before them can name your buckets.
      render: text
  - type: input
    id: host
    attributes:
      label: Instance type and platform
      placeholder: m7g.large on EC2, or n2-standard-4 on GKE
    validations:
      required: true
  - type: dropdown
    id: placement
    attributes:
      label: Where was the first bucket?
      options:
        - In the instance's zone
        - In another zone of the region
        - It is a regional bucket
        - Elsewhere, or unknown
    validations:
      required: true
  - type: textarea
    id: bill
    attributes:
      label: The next day's bill
      description: >-
        Optional. List the usage types or SKUs and their quantities, without account IDs. Did the bill show cross-AZ transfer,
        NAT gateway traffic, or anything else that the trial did not predict?
