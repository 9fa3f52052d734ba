event_types:
  - event_type: order.paid
    description: Sent when an order has been paid.
    example: { order: 0b0e7f0c-6f0e-4c59-9d3b-5a1f3c7e2d41, total: 12 }
