# The windows are short and no rule has a `for`, so that you needn't wait. In production, use minutes for both.
groups:
  - name: shop
    interval: 5s
    rules:
      - alert: CheckoutErrors
        expr: |
          sum by (job) (rate(http_server_request_duration_seconds_count{job="shop/storefront", http_route="/checkout", http_response_status_code=~"5.."}[20s]))
          /
          sum by (job) (rate(http_server_request_duration_seconds_count{job="shop/storefront", http_route="/checkout"}[20s]))
          > 0.1
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanizePercentage }} of checkouts fail."

      - alert: SlowProductPages
        expr: |
          histogram_quantile(0.75,
            sum by (job, le) (rate(http_server_request_duration_seconds_bucket{job="shop/storefront", http_route=~"/products/.*"}[20s]))
          ) > 1
        labels:
          severity: warning
        annotations:
          summary: A quarter of product pages take more than {{ $value | humanizeDuration }}.

      - alert: MailsFailing
        expr: sum by (job, instance) (rate(shop_mails_total{job="shop/mailer", outcome="failed"}[20s])) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} can't send order confirmations."
