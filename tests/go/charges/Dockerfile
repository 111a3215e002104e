# First run: CGO_ENABLED=0 go build -o bin/shop .
FROM scratch
COPY bin/shop /shop
USER 65532:65532
ENTRYPOINT ["/shop"]
