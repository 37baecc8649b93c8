module nixie.internal/nixie

go 1.22
