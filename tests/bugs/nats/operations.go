package main

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"squall.example/bugs/harness"
)

// listenTime is how long an operation waits for messages.
const listenTime = timeout / 10

func (c call) stream() string  { return c.text("stream") }
func (c call) subject() string { return c.stream() + "." + c.text("key") }
func (c call) data() []byte    { return fmt.Append(nil, c.number("value"), " ", c.text("padding")) }

func (c call) publish() (any, error) {
	return c.publishChecked(c.text("key"), c.data())
}

// publishChecked sends a unique message. Its id lets the client repeat it safely.
func (c call) publishChecked(key string, data []byte) (_ any, err error) {
	for range 2 {
		var ack *jetstream.PubAck
		ack, err = c.Publish(harness.Timeout(timeout), streamName+"."+key, data,
			jetstream.WithMsgID(messageID(data)))
		if err == nil {
			// The acknowledgement of a duplicate can precede the commit of the original.
			if !ack.Duplicate {
				c.history.acknowledge(ack.Sequence, messageID(data))
			}
			return ack.Sequence, nil
		}
	}
	return nil, err
}

// publishBatch waits only for the acknowledgement of its last message.
func (c call) publishBatch() (any, error) {
	for i := int64(1); ; i++ {
		message := &nats.Msg{Subject: c.subject(), Data: c.data(), Header: nats.Header{}}
		for name, value := range Arg[map[string]string](c.args, "headers") {
			message.Header.Set("Nats-"+name, value)
		}
		if c.flag("atomic") {
			message.Header.Set("Nats-Batch-Id", messageID(message.Data))
			message.Header.Set("Nats-Batch-Sequence", fmt.Sprint(i))
		}
		if i == c.number("count") {
			if c.flag("atomic") {
				message.Header.Set("Nats-Batch-Commit", "1")
			}
			return done(c.PublishMsg(c.ctx, message, jetstream.WithRetryAttempts(0)))
		}
		if err := c.Conn().PublishMsg(message); err != nil {
			return nil, err
		}
	}
}

// requestReply uses core NATS: a subscription on one server answers a request on the next.
func (c call) requestReply() (any, error) {
	conn := c.newCall(int(c.number("server")) + 1).Conn()
	subscription, err := conn.QueueSubscribe(c.text("pattern"), c.text("queue"), func(m *nats.Msg) {
		// The requester reports a lost response.
		_ = m.Respond(m.Data)
	})
	if err != nil {
		return nil, err
	}
	time.Sleep(listenTime / 5)
	_, err = c.Conn().Request("service.echo", nil, listenTime)
	return nil, errors.Join(err, subscription.Drain())
}

// accessMessages reads or removes messages, counting back from the stream's last one.
func (c call) accessMessages() (any, error) {
	stream, err := c.Stream(c.ctx, c.stream())
	if err != nil {
		return nil, Failed(err)
	}
	sequence := uint64(max(1, int64(stream.CachedInfo().State.LastSeq)-c.number("age")))
	var message *jetstream.RawStreamMsg
	switch c.text("how") {
	case "by_sequence":
		message, err = stream.GetMsg(c.ctx, sequence)
	case "next_of_subject":
		message, err = stream.GetMsg(c.ctx, sequence, jetstream.WithGetMsgSubject(c.subject()))
	case "last_of_subject":
		message, err = stream.GetLastMsgForSubject(c.ctx, c.subject())
	case "delete":
		c.history.remove(c.stream(), sequence, sequence)
		err = stream.DeleteMsg(c.ctx, sequence)
	case "erase":
		c.history.remove(c.stream(), sequence, sequence)
		err = stream.SecureDeleteMsg(c.ctx, sequence)
	case "purge_up_to":
		c.history.remove(c.stream(), 1, sequence)
		err = stream.Purge(c.ctx, jetstream.WithPurgeSequence(sequence+1))
	}
	if message != nil && c.stream() == streamName {
		c.history.observe("get", message.Sequence, messageID(message.Data))
	}
	return sequence, err
}

func (c call) receive(message jetstream.Msg) {
	// A consumer with headers_only gets no data.
	if c.stream() == streamName && len(message.Data()) > 0 {
		sequence := harness.Must(message.Metadata()).Sequence.Stream
		c.history.observe("consumer", sequence, messageID(message.Data()))
	}
}

func (c call) fetch() (any, error) {
	consumer, err := c.Consumer(c.ctx, c.stream(), c.text("consumer"))
	if err != nil {
		return nil, Failed(err)
	}
	var batch jetstream.MessageBatch
	switch count := int(c.number("count")); c.text("limit") {
	case "messages":
		batch, err = consumer.Fetch(count, jetstream.FetchMaxWait(listenTime))
	case "kilobytes":
		batch, err = consumer.FetchBytes(count<<10, jetstream.FetchMaxWait(listenTime))
	default:
		batch, err = consumer.FetchNoWait(count)
	}
	if err != nil {
		return nil, err
	}
	for message := range batch.Messages() {
		c.receive(message)
		err = cmp.Or(err, map[string]func() error{
			"ack": message.Ack, "nak": message.Nak, "term": message.Term, "progress": message.InProgress,
			"double_ack": func() error { return message.DoubleAck(c.ctx) },
			"nak_later":  func() error { return message.NakWithDelay(listenTime) },
		}[c.text("reply")]())
	}
	return nil, cmp.Or(err, batch.Error())
}

// subscribe reads through an ephemeral push consumer.
func (c call) subscribe() (any, error) {
	consumer, err := c.CreatePushConsumer(c.ctx, c.stream(), jetstream.ConsumerConfig{
		DeliverSubject: nats.NewInbox(), DeliverPolicy: Arg[jetstream.DeliverPolicy](c.args, "deliver"),
		FilterSubject: c.stream() + ".*", AckPolicy: jetstream.AckNonePolicy,
		FlowControl: true, IdleHeartbeat: timeout, InactiveThreshold: timeout,
	})
	if err != nil {
		return nil, err
	}
	subscription, err := consumer.Consume(c.receive)
	if err == nil {
		time.AfterFunc(listenTime, subscription.Stop)
	}
	return nil, err
}

func (c call) useBucket() (any, error) {
	bucket, err := c.KeyValue(c.ctx, "values")
	if errors.Is(err, jetstream.ErrBucketNotFound) {
		config := jetstream.KeyValueConfig{Bucket: "values", History: 3, Replicas: len(c.clients)}
		bucket, err = c.CreateKeyValue(c.ctx, config)
	}
	if err != nil {
		return nil, err
	}
	switch key := c.text("key"); c.text("how") {
	case "put":
		return bucket.Put(c.ctx, key, c.data())
	case "create":
		return bucket.Create(c.ctx, key, c.data())
	case "update":
		entry, err := bucket.Get(c.ctx, key)
		if err != nil {
			return nil, Failed(err)
		}
		return bucket.Update(c.ctx, key, c.data(), entry.Revision())
	case "delete":
		return nil, bucket.Delete(c.ctx, key)
	case "purge":
		return nil, bucket.Purge(c.ctx, key)
	case "history":
		return done(bucket.History(c.ctx, key))
	default:
		return bucket.Keys(c.ctx)
	}
}

func (c call) useObjectStore() (any, error) {
	store, err := c.ObjectStore(c.ctx, "objects")
	if errors.Is(err, jetstream.ErrBucketNotFound) {
		config := jetstream.ObjectStoreConfig{Bucket: "objects", Replicas: len(c.clients)}
		store, err = c.CreateObjectStore(c.ctx, config)
	}
	if err != nil {
		return nil, err
	}
	switch c.text("how") {
	case "put":
		return done(store.PutString(c.ctx, "object", c.text("content")))
	case "get":
		return done(store.GetBytes(c.ctx, "object"))
	default:
		return nil, store.Delete(c.ctx, "object")
	}
}
