# The public exchange behind a proxy that terminates TLS, for `npm run test:helm`.
auth: { issuer: "https://login.example.com", audience: cotal }
exchange: { proxies: [10.0.0.0/8], webOrigins: ["https://app.example.com"] }
broker: { webSocket: true }
networkPolicy: { clients: [], monitoring: [] }
