package nixie

// This file tells a proxy that refuses one request body from an outage. The rule is in src/engine/delivery/README.md, under "Refused
// outcomes".

import (
	"errors"
	"net/http"
	"time"
)

const (
	checkRounds = 3
	refusedText = "a proxy refused the text of this error"
)

var errBodyRefused = errors.New("a proxy refuses the body of the request")

func isProxyRefusal(err error) bool {
	var refusal *APIError
	return errors.Is(err, errNotNixie) && errors.As(err, &refusal) && refusal.Status/100 == 4 &&
		refusal.Status != http.StatusRequestTimeout && refusal.Status != http.StatusTooManyRequests
}

func (s *settler) answersEmptyRequests(count int, timeout time.Duration) bool {
	path, request := queuePath(s.queue, "settle"), settleRequest{Items: []action{}}
	for failures := 0; count > 0 && failures < len(s.transport.nodes); {
		if err := s.transport.attempt(s.base, http.MethodPost, path, nil, request, &settleReply{}, timeout); err == nil || nixieStatusOf(err) != 0 {
			count, failures = count-1, 0
		} else {
			failures++
		}
	}
	return count == 0
}

func (a *action) canShorten() bool {
	return a.Action == "fail" && a.failure != failure{Error: refusedText}
}

// shorten removes the texts of a failure, or else its class.
func (a *action) shorten() {
	if a.Error == refusedText && a.Detail == "" {
		a.Class = ""
	}
	a.Error, a.Detail = refusedText, ""
}
