package nixie

import (
	"bytes"
	"cmp"
	"context"
	cryptorand "crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const (
	connectTimeout = 5 * time.Second
	minBackoff     = 100 * time.Millisecond
	maxBackoff     = 2 * time.Second
	keyMargin      = 10 * time.Second
	maxKeyWindow   = 7 * 24 * time.Hour
	maxWarnings    = 8 // in one series of failed attempts
)

// processID tells the server which deliveries a crash of this process loses together.
var processID = randomID()

func randomID() string {
	var id [16]byte
	if _, err := cryptorand.Read(id[:]); err != nil {
		panic(err)
	}
	return hex.EncodeToString(id[:])
}

// transport sends requests to the nodes of one server or cluster, with failover and backoff.
type transport struct {
	http      *http.Client
	nodes     []string
	current   atomic.Int32
	timeout   time.Duration
	retryFor  time.Duration
	token     atomic.Value // string
	tokenFile string

	// Until Nixie has answered, a reply from another server or an untrusted certificate is a configuration error. Afterwards it is an outage.
	hasAnswered atomic.Bool
}

// replyBody is the decoded body of a successful reply.
type replyBody interface {
	// isFromNixie reports whether it has the members that Nixie always sends.
	isFromNixie() bool
}

func newTransport(config Config) (*transport, error) {
	if err := cmp.Or(checkDuration("Timeout", config.Timeout), checkDuration("RetryFor", config.RetryFor)); err != nil {
		return nil, err
	}
	trial := os.Getenv("NIXIE_TRY_SERVER")
	if trial != "" { // set by `nixie try`; a caller's HTTP client could lead to the real server whatever the address
		config.Server, config.HTTPClient = trial, nil
	}
	t := &transport{timeout: cmp.Or(config.Timeout, 15*time.Second), retryFor: cmp.Or(config.RetryFor, 30*time.Second)}
	connections := &http.Transport{
		DialContext:         (&net.Dialer{Timeout: connectTimeout}).DialContext,
		MaxIdleConnsPerHost: 128,
		IdleConnTimeout:     time.Minute,
		DisableCompression:  true,
	}
	client := *cmp.Or(config.HTTPClient, &http.Client{Transport: connections})
	client.Timeout, client.CheckRedirect = 0, func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	t.http = &client
	for _, address := range strings.Split(cmp.Or(config.Server, os.Getenv("NIXIE_SERVER"), "127.0.0.1:8072"), ",") {
		node, err := parseNode(strings.TrimSpace(address))
		if err == nil && config.HTTPClient == nil && strings.HasPrefix(node, "https:") {
			connections.TLSClientConfig, err = tlsConfig(cmp.Or(config.CACert, os.Getenv("NIXIE_CACERT")))
		}
		if err != nil {
			return nil, err
		}
		t.nodes = append(t.nodes, node)
	}
	if trial != "" {
		return t, t.setToken(os.Getenv("NIXIE_TRY_TOKEN"))
	}
	token := cmp.Or(config.Token, os.Getenv("NIXIE_TOKEN"))
	if path := os.Getenv("NIXIE_TOKEN_FILE"); token == "" && path != "" {
		t.tokenFile = path
		return t, t.loadToken()
	}
	return t, t.setToken(token)
}

func parseNode(address string) (string, error) {
	full := address
	if !strings.Contains(address, "://") {
		full = "http://" + address
	}
	if strings.Contains(address, "@") {
		return "", errors.New("a server address cannot contain credentials; use a token")
	}
	node, err := url.Parse(full)
	if err != nil || node.Scheme != "http" && node.Scheme != "https" || node.Hostname() == "" || full != address && node.Port() == "" {
		return "", fmt.Errorf("the server address %q is neither an HTTP(S) URL nor HOST:PORT", address)
	}
	return node.Scheme + "://" + node.Host + strings.TrimRight(node.EscapedPath(), "/"), nil
}

func tlsConfig(caFile string) (*tls.Config, error) {
	if caFile == "" {
		return nil, nil
	}
	roots := x509.NewCertPool()
	data, err := os.ReadFile(caFile)
	if err == nil && !roots.AppendCertsFromPEM(data) {
		err = errors.New("it has no PEM certificate")
	}
	if err != nil {
		return nil, fmt.Errorf("cannot load the CA file %s: %w", caFile, err)
	}
	return &tls.Config{RootCAs: roots}, nil
}

func (t *transport) setToken(token string) error {
	token = strings.TrimSpace(token)
	if strings.ContainsFunc(token, func(r rune) bool { return r < ' ' || r > '~' }) {
		return errors.New("the token must be one line of ASCII text")
	}
	t.token.Store(token)
	return nil
}

func (t *transport) loadToken() error {
	data, err := os.ReadFile(t.tokenFile)
	if err != nil {
		return fmt.Errorf("cannot read the token file: %w", err)
	}
	return t.setToken(strings.TrimPrefix(string(data), "\ufeff"))
}

func (t *transport) hasNewToken(refused string) bool {
	return t.tokenFile != "" && t.loadToken() == nil && t.token.Load() != refused
}

// isRewrittenByProxies is true for a name that goes into the parameter path_name, with "-" in its place.
func isRewrittenByProxies(name string) bool {
	return strings.Contains(name, "/") || name == "." || name == ".." || name == "-"
}

func queuePath(queue, action string) string {
	if isRewrittenByProxies(queue) {
		return "/queues/-/" + action + "?path_name=" + strings.ReplaceAll(url.QueryEscape(queue), "+", "%20")
	}
	return "/queues/" + url.PathEscape(queue) + "/" + action
}

// retryKey returns a new idempotency key whose window covers one request: the first attempt, the retries, and a last attempt on each node.
func (t *transport) retryKey() string {
	seconds := t.retryFor.Seconds() + float64(1+len(t.nodes))*t.timeout.Seconds() + keyMargin.Seconds()
	return fmt.Sprintf("nixie-retry:%.0f:%s", math.Ceil(min(seconds, maxKeyWindow.Seconds())), randomID())
}

// unavailableError is a failure that a retry can cure.
type unavailableError struct {
	error
	retryAfter time.Duration
}

func (e unavailableError) Unwrap() error        { return e.error }
func (e unavailableError) Is(target error) bool { return target == ErrUnavailable }

// request repeats attempt for retryFor, so the request must be idempotent. The body is encoded for each attempt.
func (t *transport) request(ctx context.Context, method, path string, body any, reply replyBody) error {
	return t.retry(ctx, func() error { return t.attempt(ctx, method, path, nil, body, reply, t.timeout) })
}

// retry calls attempt until the server is available, for retryFor from the first failure.
func (t *transport) retry(ctx context.Context, attempt func() error) error {
	backoff := backoff{transport: t}
	for {
		err := attempt()
		if !errors.Is(err, ErrUnavailable) {
			return err
		}
		delay := backoff.next(err)
		if backoff.isExhausted() {
			return err
		}
		if !sleep(ctx, delay) {
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
	}
}

// attempt sends one request to the current node. If that node is unavailable, the next becomes current.
func (t *transport) attempt(ctx context.Context, method, path string, header http.Header, body any, reply replyBody,
	timeout time.Duration) error {
	var encoded []byte
	if body != nil {
		var err error
		if encoded, err = json.Marshal(body); err != nil {
			return err
		}
	}
	index, token := t.current.Load(), t.token.Load().(string)
	node := t.nodes[index]
	failOver := func() { t.current.CompareAndSwap(index, (index+1)%int32(len(t.nodes))) }
	foreign := func(err error) error {
		if !t.hasAnswered.Load() {
			return err
		}
		failOver()
		return unavailableError{err, 0}
	}
	response, data, err := t.exchange(ctx, method, node+path, token, header, encoded, timeout)
	var untrusted *tls.CertificateVerificationError
	switch {
	case errors.As(err, &untrusted):
		return foreign(fmt.Errorf("%s: %w; check the certificate and NIXIE_CACERT", node, untrusted))
	case err != nil:
		if ctx.Err() == nil {
			failOver()
			if errors.Is(err, context.DeadlineExceeded) { // each idle connection could cost another timeout
				t.http.CloseIdleConnections()
			}
		}
		return unavailableError{err, 0}
	case response.StatusCode/100 == 2:
		if !decodeReply(data, reply) {
			return foreign(fmt.Errorf("%s: %w", node, errNotNixie))
		}
		t.hasAnswered.Store(true)
		return nil
	case response.StatusCode == http.StatusUnauthorized && t.hasNewToken(token):
		return t.attempt(ctx, method, path, header, body, reply, timeout)
	}
	status := response.StatusCode
	var refusal error = parseProblem(status, data)
	isOwn := isNixieProblem(status, data)
	if isOwn {
		t.hasAnswered.Store(true)
	} else {
		refusal = fmt.Errorf("%w: %w", refusal, errNotNixie)
	}
	switch {
	case status >= 500 || status == http.StatusRequestTimeout:
		failOver()
	case status == http.StatusTooManyRequests: // a full queue is full on every node
	case isOwn || status == http.StatusRequestEntityTooLarge: // the same body would never fit
		return refusal
	default:
		return foreign(fmt.Errorf("%s: %w", node, refusal))
	}
	seconds, _ := strconv.Atoi(response.Header.Get("Retry-After"))
	return unavailableError{fmt.Errorf("%s: %w", node, refusal), time.Duration(seconds) * time.Second}
}

// decodeReply returns false if the body is not Nixie's. The reply is nil if the caller needs none.
func decodeReply(data []byte, reply replyBody) bool {
	if reply == nil {
		return len(data) == 0 || json.Valid(data)
	}
	return json.Unmarshal(data, reply) == nil && reply.isFromNixie()
}

func (t *transport) exchange(ctx context.Context, method, url, token string, header http.Header, body []byte,
	timeout time.Duration) (*http.Response, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	response, err := t.send(ctx, method, url, token, header, bytes.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	return response, data, err
}

func (t *transport) send(ctx context.Context, method, url, token string, header http.Header, body io.Reader) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, body)
	if err != nil {
		return nil, err
	}
	// An empty Idempotency-Key is not sent, but lets net/http repeat the request if the server has closed the idle connection.
	request.Header = http.Header{"Content-Type": {"application/json"}, "Nixie-Process": {processID}, "Idempotency-Key": nil}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	maps.Copy(request.Header, header)
	return t.http.Do(request)
}

// isNixieProblem recognizes Nixie's own errors, which have exactly these members in every release.
func isNixieProblem(status int, body []byte) bool {
	var members map[string]any
	if json.Unmarshal(body, &members) != nil {
		return false
	}
	delete(members, "errors")
	return len(members) == 4 && members["type"] == "about:blank" && members["status"] == float64(status) &&
		members["title"] != nil && members["detail"] != nil
}

func parseProblem(status int, body []byte) *APIError {
	var problem struct {
		Title, Detail string
		Errors        []struct{ Field, Message string }
	}
	_ = json.Unmarshal(body, &problem) // a proxy's error page is not JSON
	var fields []string
	for _, e := range problem.Errors {
		fields = append(fields, e.Field+": "+e.Message)
	}
	return &APIError{status, cmp.Or(problem.Title, http.StatusText(status)), cmp.Or(strings.Join(fields, "; "), problem.Detail)}
}

// backoff yields the delays in one series of failed attempts. There is none until every node has been tried.
type backoff struct {
	transport *transport
	failures  int
	since     time.Time
	errors    []string
}

// noteError reports whether the error is new in this series, and so deserves a warning. Call it before next.
func (b *backoff) noteError(err error) bool {
	if b.failures == 0 {
		b.errors = nil
	}
	if len(b.errors) == maxWarnings || slices.Contains(b.errors, err.Error()) {
		return false
	}
	b.errors = append(b.errors, err.Error())
	return true
}

func (b *backoff) next(err error) time.Duration {
	if b.failures == 0 {
		b.since = time.Now()
	}
	b.failures++
	if b.failures%len(b.transport.nodes) != 0 {
		return 0
	}
	var unavailable unavailableError
	errors.As(err, &unavailable)
	ceiling := min(minBackoff<<min(b.rounds()-1, 16), maxBackoff)
	return max(ceiling/2+rand.N(ceiling/2), min(unavailable.retryAfter, maxBackoff))
}

// rounds is how often every node has been tried.
func (b *backoff) rounds() int {
	return b.failures / len(b.transport.nodes)
}

func (b *backoff) isExhausted() bool {
	return b.rounds() > 0 && time.Since(b.since) >= b.transport.retryFor
}

// sleep returns false if the context ends first.
func sleep(ctx context.Context, duration time.Duration) bool {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
