package nixie

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"time"
)

const (
	presenceRetry   = time.Second
	presenceRefused = time.Minute
	presenceSilence = 30 * time.Second // the server sends a heartbeat every 10 seconds
)

// presence is an idle request that the kernel closes when this process dies. The server then ends the process's deliveries before their
// leases, so an open connection is closed only after its replacement has opened, or when the worker has ended.
type presence struct {
	transport *transport
	isOpen    atomic.Bool
}

// startPresence keeps the connection until ctx ends. It waits briefly for it, because the first message may crash the process.
func startPresence(ctx context.Context, t *transport) *presence {
	p := &presence{transport: t}
	trying, tried := context.WithCancel(ctx)
	go p.run(ctx, tried)
	sleep(trying, presenceRetry)
	return p
}

func (p *presence) run(ctx context.Context, tried func()) {
	closePrevious := func() {}
	for delay := time.Duration(0); sleep(ctx, delay); tried() {
		delay = presenceRetry
		request, cancel := context.WithCancel(ctx)
		timeout := time.AfterFunc(p.transport.timeout, cancel)
		token := p.transport.token.Load().(string)
		response, err := p.open(request, token)
		timeout.Stop()
		if err != nil {
			cancel()
			continue
		}
		closeThis := func() {
			cancel()
			response.Body.Close()
		}
		if response.StatusCode != http.StatusOK {
			closeThis()
			isRefused := response.StatusCode < 500 && response.Header.Get("Content-Type") == "application/problem+json" // not by a proxy
			if isRefused && !(response.StatusCode == http.StatusUnauthorized && p.transport.hasNewToken(token)) {
				delay = presenceRefused
			}
			continue
		}
		closePrevious()
		closePrevious = closeThis
		p.isOpen.Store(true)
		tried()
		awaitSilence(response.Body)
		p.isOpen.Store(false)
	}
	closePrevious()
}

func (p *presence) open(ctx context.Context, token string) (*http.Response, error) {
	body := new(portBody)
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: body.setPort})
	return p.transport.send(ctx, http.MethodPut, p.transport.nodes[p.transport.current.Load()]+"/presence", token, nil, body)
}

// portBody names the local port, from which the server sees whether there is a proxy. That port is known only after the request has
// started. It is 0 for an HTTP client that reads the body earlier, or that reports no connection.
type portBody struct {
	port atomic.Int32
	text io.Reader
}

func (b *portBody) setPort(info httptrace.GotConnInfo) {
	if address, ok := info.Conn.LocalAddr().(*net.TCPAddr); ok {
		b.port.Store(int32(address.Port))
	}
}

func (b *portBody) Read(buffer []byte) (int, error) {
	if b.text == nil {
		b.text = strings.NewReader(fmt.Sprintf(`{"local_port":%d}`, b.port.Load()))
	}
	return b.text.Read(buffer)
}

// awaitSilence returns when the body ends, or has had no heartbeat for too long. It leaves the body open.
func awaitSilence(body io.Reader) {
	waiting, end := context.WithCancel(context.Background())
	silence := time.AfterFunc(presenceSilence, end)
	go func() {
		defer end()
		defer silence.Stop()
		for buffer := make([]byte, 64); ; silence.Reset(presenceSilence) {
			if _, err := body.Read(buffer); err != nil {
				return
			}
		}
	}()
	<-waiting.Done()
}
