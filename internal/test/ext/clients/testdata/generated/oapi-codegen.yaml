package: main
generate:
  models: true
  client: true
output-options:
  type-mapping:
    integer:
      default:
        type: int32 # as the generators for Java, C# and Rust choose it
