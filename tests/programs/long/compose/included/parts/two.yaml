services:
  migrate:
    image: two
