# Run by scripts/proto, in this folder.
version: v2
clean: true
plugins:
  - local: [node, ../.tools/proto/node_modules/ts-proto/protoc-gen-ts_proto]
    out: gen
    opt:
      - outputServices=generic-definitions
      - outputClientImpl=false
      - outputPartialMethods=false
      - outputJsonMethods=false
      - esModuleInterop=true
      - exportCommonSymbols=false
      - importSuffix=.ts
      - env=both
      - forceLong=number
      - oneof=unions
      - stringEnums=false
      - unrecognizedEnum=false
      - protoJsonFormat=false
