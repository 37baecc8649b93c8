package main

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
)

type order struct{ items []int }

func (o *order) item(i int) int { return o.items[i] }

func count(totals map[int]int, n int) { totals[n]++ }

func amount(value any) int { return value.(int) }

func connect(n int) {
	panic(fmt.Errorf("dial tcp db-%d.shop.internal:5432: no answer after %dms", n, 250<<n))
}

func main() {
	n, _ := strconv.Atoi(os.Args[2])
	switch os.Args[1] {
	case "index":
		(&order{make([]int, n)}).item(n + 3)
	case "nil":
		(*order)(nil).item(n)
	case "map":
		count(nil, n)
	case "assertion":
		amount(strconv.Itoa(n))
	case "connect":
		connect(n)
	default:
		regexp.MustCompile(strings.Repeat("a", n) + "(")
	}
}
