package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"squall.example/bugs/harness"
)

func (c call) defragment() (any, error) { return done(c.Defragment(c.ctx, c.address)) }

func (c call) inspect() (any, error) {
	switch c.text("what") {
	case "status":
		return done(c.Status(c.ctx, c.address))
	case "hash":
		return done(c.HashKV(c.ctx, c.address, c.recentRevision()))
	case "alarms":
		// The empty value lists all alarms, and disarms each.
		return done(c.AlarmDisarm(c.ctx, &clientv3.AlarmMember{}))
	default:
		return done(c.Leases(c.ctx))
	}
}

func (c call) snapshot() (any, error) {
	response, err := c.SnapshotWithVersion(c.ctx)
	if err != nil {
		return nil, err
	}
	defer response.Snapshot.Close()
	return io.Copy(io.Discard, response.Snapshot)
}

func (c call) changeAccess() (any, error) {
	const name = "guest"
	switch c.text("change") {
	case "add_user":
		return done(c.UserAdd(c.ctx, name, name))
	case "add_role":
		return done(c.RoleAdd(c.ctx, name))
	case "grant_role":
		return done(c.UserGrantRole(c.ctx, name, name))
	case "grant_permission":
		return done(c.RoleGrantPermission(c.ctx, name, prefix, "",
			clientv3.PermissionType(clientv3.PermReadWrite)))
	case "delete_role":
		return done(c.RoleDelete(c.ctx, name))
	default:
		return done(c.UserDelete(c.ctx, name))
	}
}

func (c call) moveLeader() (any, error) {
	list, err := c.MemberList(c.ctx)
	if err != nil {
		return nil, err
	}
	target := list.Members[int(c.number("to"))%len(list.Members)]
	_, err = c.MoveLeader(c.ctx, target.ID)
	return target.Name, err
}

// isAdded tells the members that run on the client's node from the scenario's own.
func isAdded(m *etcdserverpb.Member) bool { return !strings.HasSuffix(m.PeerURLs[0], ":2380") }

func (c call) addMember() (any, error) {
	list, err := c.MemberList(c.ctx)
	if err != nil || slices.ContainsFunc(list.Members, isAdded) {
		return nil, Failed(errors.Join(err, errors.New("a member may have been added already")))
	}
	// The request can take effect even after an error, so each has its own ports.
	host, port := harness.Setting("ADDRESS"), 2380+2*int(c.additions.Add(1))
	go c.runMember(host, port)
	if c.flag("learner") {
		return done(c.MemberAddAsLearner(c.ctx, []string{url(host, port)}))
	}
	return done(c.MemberAdd(c.ctx, []string{url(host, port)}))
}

// runMember runs a server whenever the cluster lists its peer port. etcd exits when it is removed,
// and when it cannot reach the cluster at its first start.
func (c call) runMember(host string, port int) {
	path := fmt.Sprintf("etcd-%d.json", port)
	for pause := 100 * time.Millisecond; ; pause = min(2*pause, 4*time.Second) {
		time.Sleep(pause)
		peers := findPeers(url(host, port))
		if peers == nil {
			continue
		}
		configure(path, host, port, peers)
		go func() {
			if added, err := connect(fmt.Sprint(host, ":", port-1), c.Username); err == nil {
				c.added.Store(&added)
			}
		}()
		harness.RunServer("--config-file", path)
		c.added.Store(nil)
	}
}

// findPeers returns the peer URLs of the other members, if any member lists ownURL. It uses the
// peer API, which needs no quorum.
func findPeers(ownURL string) []string {
	client := http.Client{Timeout: time.Second}
	for _, address := range harness.Addresses("etcd", "2380") {
		response, err := client.Get("http://" + address + "/members")
		if err != nil {
			continue
		}
		var members []struct{ PeerURLs []string }
		err = errors.Join(json.NewDecoder(response.Body).Decode(&members), response.Body.Close())
		var urls []string
		for _, m := range members {
			urls = append(urls, m.PeerURLs...)
		}
		if index := slices.Index(urls, ownURL); err == nil && index >= 0 {
			return slices.Delete(urls, index, index+1)
		}
	}
	return nil
}

func (c call) changeMember() (any, error) {
	list, err := c.MemberList(c.ctx)
	if err != nil {
		return nil, Failed(err)
	}
	index := slices.IndexFunc(list.Members, isAdded)
	if index < 0 {
		return nil, Failed(errors.New("no member has been added"))
	}
	switch target := list.Members[index]; c.text("op") {
	case "promote_member":
		return done(c.MemberPromote(c.ctx, target.ID))
	case "update_member":
		return done(c.MemberUpdate(c.ctx, target.ID, target.PeerURLs))
	default:
		return done(c.MemberRemove(c.ctx, target.ID))
	}
}
