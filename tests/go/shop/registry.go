package main

import (
	"context"
	"log"
	"net"
	"os"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.etcd.io/etcd/client/v3/naming/resolver"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
)

const (
	grpcPort     = "9000"
	leaseSeconds = 30
)

// By default, gRPC never notices a silent peer, and waits up to two minutes before it reconnects.
var reconnectOptions = []grpc.DialOption{
	grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: timeout}),
	grpc.WithConnectParams(grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: time.Second, Multiplier: 1.6, Jitter: 0.2, MaxDelay: timeout},
		MinConnectTimeout: timeout,
	}),
}

// registry keeps the addresses of the gRPC services in etcd, as SERVICE/ADDRESS.
type registry struct {
	client *etcd.Client
}

func openRegistry() registry {
	client, err := etcd.New(etcd.Config{Endpoints: []string{"etcd:2379"}, DialOptions: reconnectOptions})
	if err != nil {
		log.Fatal(err)
	}
	return registry{client}
}

// dial returns a connection that follows the registered instances of a service.
func (r registry) dial(service string) *grpc.ClientConn {
	builder, err := resolver.NewBuilder(r.client)
	if err != nil {
		log.Fatal(err)
	}
	options := []grpc.DialOption{
		grpc.WithResolvers(builder),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"round_robin": {}}]}`),
	}
	connection, err := grpc.NewClient("etcd:///"+service, append(options, reconnectOptions...)...)
	if err != nil {
		log.Fatal(err)
	}
	return connection
}

// serve runs a gRPC server, and keeps it registered.
func (r registry) serve(service string, description *grpc.ServiceDesc, implementation any) error {
	listener, err := net.Listen("tcp", ":"+grpcPort)
	if err != nil {
		return err
	}
	server := grpc.NewServer(grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: timeout}))
	server.RegisterService(description, implementation)
	go r.stayRegistered(service)
	return server.Serve(listener)
}

func (r registry) stayRegistered(service string) {
	for {
		var renewals <-chan *etcd.LeaseKeepAliveResponse
		retry("register", func(ctx context.Context) error {
			lease, err := r.register(ctx, service)
			if err != nil {
				return err
			}
			renewals, err = r.client.KeepAlive(context.Background(), lease)
			return err
		})
		// The client closes the channel if it cannot renew the lease in time.
		for range renewals {
		}
		log.Print("the lease has ended")
		if bug == lostRegistration {
			return
		}
	}
}

func (r registry) register(ctx context.Context, service string) (etcd.LeaseID, error) {
	host, err := os.Hostname()
	if err != nil {
		return 0, err
	}
	ips, err := net.DefaultResolver.LookupHost(ctx, host)
	if err != nil {
		return 0, err
	}
	manager, err := endpoints.NewManager(r.client, service)
	if err != nil {
		return 0, err
	}
	lease, err := r.client.Grant(ctx, leaseSeconds)
	if err != nil {
		return 0, err
	}
	endpoint := endpoints.Endpoint{Addr: net.JoinHostPort(ips[0], grpcPort)}
	return lease.ID, manager.AddEndpoint(ctx, service+"/"+endpoint.Addr, endpoint, etcd.WithLease(lease.ID))
}
