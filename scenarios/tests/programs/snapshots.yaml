services:
  app:
    image: ./image
    command: [/conf/state]
    volumes: [/data, ./conf:/conf]
    x-squall: { ready: { settles: 1s } }
x-squall:
  scenario: { duration: 3s, calm: 1s }
  faults: [{ at: 1s, nodes: app, crash: { down: 500ms, unsynced: random } }]
