# This file has moved to deploy/. It is not a symbolic link, because Compose resolves the build context from the
# file's directory and names the project, and with it the data volume, after that directory.
services:
  barnabas:
    extends:
      file: ../../deploy/compose.yaml
      service: barnabas

volumes:
  data:
