package main

import (
	"encoding/json"
	"errors"
	"maps"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"squall.example/bugs/harness"
)

// object is a request or a configuration in JetStream's JSON API.
type object = map[string]any

func request(conn *nats.Conn, body object, subject ...string) (any, error) {
	var data []byte
	if len(body) > 0 {
		data = harness.Must(json.Marshal(body))
	}
	message, err := conn.Request("$JS.API."+strings.Join(subject, "."), data, timeout)
	if err != nil {
		return nil, err
	}
	var response struct{ Error *jetstream.APIError }
	if err := json.Unmarshal(message.Data, &response); err != nil || response.Error == nil {
		return nil, err
	}
	return nil, response.Error
}

// merge adds the tables of the named arguments to config.
func (c call) merge(config object, arguments ...string) object {
	for _, name := range arguments {
		maps.Copy(config, Arg[object](c.args, name))
	}
	return config
}

// callAPI sends a request that needs nothing but its subject and body.
func (c call) callAPI() (any, error) {
	var body object
	if _, ok := c.args["body"]; ok {
		body = Arg[object](c.args, "body")
	}
	return request(c.Conn(), body, c.text("api"))
}

func (c call) createStream() (any, error) {
	config := c.merge(object{
		"name": c.stream(), "retention": c.text("retention"), "storage": c.text("storage"),
		"num_replicas": c.number("replicas"),
	}, "limit", "feature")
	if config["mirror"] == nil {
		config["subjects"], config["allow_rollup_hdrs"] = []string{c.stream() + ".*"}, true
	}
	return request(c.Conn(), config, "STREAM.CREATE", c.stream())
}

func (c call) updateStream() (any, error) {
	stream, err := c.Stream(c.ctx, c.stream())
	if err != nil {
		return nil, Failed(err)
	}
	if c.stream() == streamName && !c.claimChange(scaling) {
		return nil, errUnsafe
	}
	config := stream.CachedInfo().Config
	harness.Check(json.Unmarshal(c.args["change"], &config))
	return done(c.UpdateStream(c.ctx, config))
}

// putConsumer creates or updates a durable consumer other than the checked one.
func (c call) putConsumer() (any, error) {
	config := object{"durable_name": "extra", "ack_policy": c.text("ack"), "ack_wait": timeout}
	if c.flag("filtered") {
		config["filter_subjects"] = []string{c.stream() + ".x", c.stream() + ".y"}
	}
	body := object{"stream_name": c.stream(), "config": c.merge(config, "option")}
	return request(c.Conn(), body, "CONSUMER.CREATE", c.stream(), "extra")
}

func (c call) pauseConsumer() (any, error) {
	until := time.Now().Add(time.Duration(c.number("millis")) * time.Millisecond)
	return done(c.PauseConsumer(c.ctx, c.stream(), "extra", until))
}

func (c call) stepDownMetaLeader() (any, error) {
	return request(c.system, nil, "META.LEADER.STEPDOWN")
}

const scaling = "scaling"

var errUnsafe = Failed(errors.New("after an earlier change, this one could remove the last replica"))

// claimChange lets a run either scale the checked stream, or remove the one server that it names.
func (w *workload) claimChange(change string) bool {
	w.change.CompareAndSwap(nil, change)
	return w.change.Load() == change
}

func (c call) removePeer() (any, error) {
	if c.stream() == streamName && !c.claimChange(c.text("peer")) {
		return nil, errUnsafe
	}
	return request(c.Conn(), object{"peer": c.text("peer")}, "STREAM.PEER.REMOVE", c.stream())
}

func (c call) removeServer() (any, error) {
	if !c.claimChange(c.text("peer")) {
		return nil, errUnsafe
	}
	return request(c.system, object{"peer": c.text("peer")}, "SERVER.REMOVE")
}

func (c call) addServer() (any, error) {
	if c.hasAddedServer.Swap(true) {
		return nil, Failed(errors.New("a server has been added already"))
	}
	go harness.RunServer("--config", "nats.conf")
	return nil, nil
}
