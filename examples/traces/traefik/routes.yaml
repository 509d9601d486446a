http:
  routers:
    shop:
      rule: PathPrefix(`/items/`)
      service: shop
    stock:
      rule: PathPrefix(`/stock/`)
      service: stock
  services:
    shop:
      loadBalancer:
        servers:
          - url: http://127.0.0.1:8081
    stock:
      loadBalancer:
        servers:
          - url: http://127.0.0.1:8082
