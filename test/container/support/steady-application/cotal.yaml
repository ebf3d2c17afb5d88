apiVersion: cotal/v1
kind: Mesh
name: steady

agents:
  echo: { agent: program, command: [node, echo.mts], cwd: agents, role: echo }

roles:
  echo:
    holders: 1
    testRequest: Hello
    perCaller: { maxOpenRequests: 1000, maxRequestsPerHour: 20000 }

actors:
  shop: { kind: caller }
  kiosk: { kind: caller }
  guest: { kind: caller }

publications:
  echo: { role: echo, callers: [shop, kiosk, guest], rate: 1000 }
