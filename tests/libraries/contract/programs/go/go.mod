module contract

go 1.22

require nixie.internal/nixie v0.0.0

replace nixie.internal/nixie => ../../../../../clients/go
