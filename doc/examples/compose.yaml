# One node for development, and a program that reaches it by its name. doc/install.md explains it.
services:
  doozer:
    image: doozer
    pull_policy: never  # "make image" builds it
    environment:
      DOOZERD_ADVERTISE: doozer:8046  # HTTP requests may use this name too
      DOOZERD_DATA_DIR: /journal
    ports:  # on loopback only, because the node has no password
      - 127.0.0.1:8046:8046
      - 127.0.0.1:8080:8080
    volumes:
      - journal:/journal

  # Put your program here. Python and TypeScript connect to http://doozer:8080.
  app:
    image: doozer
    pull_policy: never
    entrypoint: [doozer, put, /greeting, hello]
    environment:
      DOOZER_URI: doozer:8046
    depends_on: [doozer]
    restart: on-failure  # the node may not serve yet

volumes:
  journal: {}
