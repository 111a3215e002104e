name: Shop_1
x-defaults: &defaults
  image: alpine
  environment: &variables { SHARED: anchor, OWN: anchor }
services:
  scalars:
    <<: *defaults
    environment:
      <<: *variables
      OWN: own
      BOOLEAN: True
      WORD: yes
      OCTAL: 010
      NOT_OCTAL: 089
      PREFIXED_OCTAL: 0o17
      HEX: -0x1F
      BINARY: 0b11
      GROUPED: 1_000
      SIGNED: +5
      ZERO: -0
      WHOLE: 1.0
      FRACTION: .50
      EXPONENT: 1e3
      MILLION: 1000000.0
      BELOW_MILLION: 999999.5
      SMALL: 0.0001
      TINY: 1.0e-7
      HUGE: 12345678901234567890123
      CLOCK: 1:30
      VERSION: 1.2.3
      TAGGED: !!str 010
      QUOTED: "1.0"
      BLOCK: |
        one
        two
  variables:
    image: alpine:${TAG:-3}
    env_file: [service.env, { path: absent.env, required: false }]
    environment:
      - PROJECT=${COMPOSE_PROJECT_NAME}
      - DEFAULTS=${EMPTY-a}/${EMPTY:-b}/${UNSET-${NESTED:-c}}
      - ALTERNATIVES=${EMPTY+a}/${EMPTY:+b}/${UNSET+c}
      - PRECEDENCE=$FROM_SHELL
      - DOLLARS=$$HOME $${name} $1 a$
      - FROM_SHELL
      - EQUALS=a=b
  hash: { <<: *defaults, command: "echo a #b c" }
  quotes: { <<: *defaults, command: 'a "b\"c\n" ''d\e'' f\ g "" x"y"z \t' }
  operator: { <<: *defaults, command: "a b && c", entrypoint: "d e;f" }
  redirect: { <<: *defaults, command: "a 2>b", entrypoint: "c>d" }
  substitution: { <<: *defaults, command: "a $$(b c) `d e` f" }
  folded:
    <<: *defaults
    command: >
      sh -c "one &&
        two"
  built:
    build: .
    user: 1000:100
    working_dir: /app
    hostname: shop.internal
    stop_signal: SIGQUIT
    deploy: { replicas: "${REPLICAS}" }
  inactive: { <<: *defaults, profiles: [debug] }
  active: { <<: *defaults, profiles: [debug, test] }
