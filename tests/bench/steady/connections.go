// Many clients in one process, for `connections.ts`. Each has a stream of rings from the master and a stream of operations
// to one data node, as a program with one key has. It speaks HTTP/2 in frames that are made once, so that the servers
// have the cores.
//
// Its argument is the master's address. Each line of its input is a client: the address of its data node, a get and a put
// as gRPC messages in base64. Then come requests, each with a one-line reply:
//
//	open SECONDS       connects all, evenly over that time; each does an operation at once
//	operate SECONDS    each client does an operation per second, one in five a put; see `figures`
package main

import (
	"bufio"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/protobuf/encoding/protowire"
)

const (
	window     = 1 << 24
	errorField = 7 // of kv.v1.Reply
	limit      = 5 * time.Second
)

type client struct {
	node     string
	get, put []byte
	conn     net.Conn
	answers  chan bool
}

type figures struct {
	Answered int
	Failed   int
	P50Ms    float64
	P99Ms    float64
	MostMs   float64
}

// buffer collects frames that are written at once.
type buffer struct{ bytes []byte }

func (b *buffer) Write(bytes []byte) (int, error) {
	b.bytes = append(b.bytes, bytes...)
	return len(bytes), nil
}

func data(message []byte, last bool) []byte {
	head := binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message)))
	var out buffer
	http2.NewFramer(&out, nil).WriteData(1, last, append(head, message...))
	return out.bytes
}

// open connects and begins one call.
func open(address, path string) net.Conn {
	conn, err := net.DialTimeout("tcp", address, limit)
	if err != nil {
		panic(err)
	}
	var headers, out buffer
	encoder := hpack.NewEncoder(&headers)
	for _, field := range [][2]string{
		{":method", "POST"}, {":scheme", "http"}, {":path", path}, {":authority", address},
		{"content-type", "application/grpc"}, {"te", "trailers"},
	} {
		encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]})
	}
	out.Write([]byte(http2.ClientPreface))
	framer := http2.NewFramer(&out, nil)
	framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: window})
	framer.WriteWindowUpdate(0, window)
	framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: headers.bytes, EndHeaders: true})
	conn.Write(out.bytes)
	return conn
}

// receive answers the server's settings and pings, and hands on each message, until the connection ends.
func receive(conn net.Conn, message func([]byte)) {
	framer := http2.NewFramer(conn, conn)
	for {
		frame, err := framer.ReadFrame()
		if err != nil {
			return
		}
		switch frame := frame.(type) {
		case *http2.SettingsFrame:
			if !frame.IsAck() {
				framer.WriteSettingsAck()
			}
		case *http2.PingFrame:
			if !frame.IsAck() {
				framer.WritePing(true, frame.Data)
			}
		case *http2.DataFrame:
			message(frame.Data())
		}
	}
}

// answered takes the frames of replies, and reports for each complete one whether the operation was done.
func answered(answers chan<- bool) func([]byte) {
	var rest []byte
	return func(bytes []byte) {
		rest = append(rest, bytes...)
		for len(rest) >= 5 {
			end := 5 + int(binary.BigEndian.Uint32(rest[1:]))
			if len(rest) < end {
				return
			}
			answers <- isDone(rest[5:end])
			rest = rest[end:]
		}
	}
}

// isDone checks whether the only reply of the batch has an error.
func isDone(batch []byte) bool {
	_, _, start := protowire.ConsumeTag(batch)
	reply, _ := protowire.ConsumeBytes(batch[start:])
	for len(reply) > 0 {
		field, _, length := protowire.ConsumeField(reply)
		if field == errorField || length < 0 {
			return false
		}
		reply = reply[length:]
	}
	return true
}

func (c *client) open(master string) {
	rings := open(master, "/kv.v1.Routing/WatchRing")
	rings.Write(data(nil, true))
	go receive(rings, func([]byte) {})
	c.conn = open(c.node, "/kv.v1.KV/Operate")
	go receive(c.conn, answered(c.answers))
	// The node sends its name before the first request.
	<-c.answers
}

// operate returns how long each operation took from its scheduled time, and how many of them failed.
func (c *client) operate(first, until time.Time) (took []time.Duration, failed int) {
	for due := first; due.Before(until); due = due.Add(time.Second) {
		time.Sleep(time.Until(due))
		message := c.get
		if len(took)%5 == 0 {
			message = c.put
		}
		c.conn.Write(message)
		select {
		case done := <-c.answers:
			if !done {
				failed++
			}
		case <-time.After(limit):
			return append(took, limit), failed + 1
		}
		took = append(took, time.Since(due))
	}
	return took, failed
}

// each calls act for all clients at once, evenly over the time.
func each(clients []*client, over time.Duration, act func(*client, time.Time)) {
	var all sync.WaitGroup
	start := time.Now()
	all.Add(len(clients))
	for i, c := range clients {
		due := start.Add(over * time.Duration(i) / time.Duration(len(clients)))
		go func(c *client) {
			defer all.Done()
			time.Sleep(time.Until(due))
			act(c, due)
		}(c)
	}
	all.Wait()
}

func operate(clients []*client, seconds time.Duration) figures {
	var lock sync.Mutex
	var all []time.Duration
	var result figures
	until := time.Now().Add(seconds)
	each(clients, time.Second, func(c *client, due time.Time) {
		took, failed := c.operate(due, until)
		lock.Lock()
		defer lock.Unlock()
		all = append(all, took...)
		result.Failed += failed
	})
	sort.Slice(all, func(a, b int) bool { return all[a] < all[b] })
	at := func(share float64) float64 {
		return float64(all[int(share*float64(len(all)-1))].Microseconds()) / 1000
	}
	result.Answered = len(all) - result.Failed
	result.P50Ms, result.P99Ms, result.MostMs = at(0.5), at(0.99), at(1)
	return result
}

func decoded(text string) []byte {
	message, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		panic(err)
	}
	return data(message, false)
}

func main() {
	var clients []*client
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Fields(input.Text())
		if len(words) == 3 {
			answers := make(chan bool, 1)
			clients = append(clients, &client{words[0], decoded(words[1]), decoded(words[2]), nil, answers})
			continue
		}
		count, _ := strconv.ParseFloat(words[1], 64)
		seconds := time.Duration(count * float64(time.Second))
		if words[0] == "open" {
			each(clients, seconds, func(c *client, due time.Time) {
				c.open(os.Args[1])
				c.operate(due, due.Add(1))
			})
			fmt.Println("{}")
			continue
		}
		line, _ := json.Marshal(operate(clients, seconds))
		fmt.Println(string(line))
	}
}
