//go:build etcd

package main

import (
	"context"
	"errors"
	"log"
	"net"
	"net/http"
	"os"
	"path"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"
)

const attachments = "/apis/storage.k8s.io/v1/volumeattachments"

type csiDriver struct {
	name               string
	publish, unpublish func(volume, target string) error
}

// The volumes of lab.csi are empty directories.
var labDriver = csiDriver{
	name:      "lab.csi",
	publish:   func(_, target string) error { return os.MkdirAll(target, 0o755) },
	unpublish: func(_, target string) error { return os.RemoveAll(target) },
}

func (driver csiDriver) socket() string {
	return "/var/lib/kubelet/plugins_registry/" + driver.name + ".sock"
}

// confirmAttachments is the attacher of the driver lab.csi, for this node.
func confirmAttachments(api *kubeClient, node string) {
	changed := make(chan struct{}, 1)
	all := newMirror(api, attachments+"?", changed)
	attached := jsonObject{"status": jsonObject{"attached": true}}
	for {
		var again <-chan time.Time
		for _, one := range all.all() {
			if one.Spec.NodeName != node || one.Status.Attached || one.Metadata.DeletionTimestamp != "" {
				continue
			}
			err := api.call(context.Background(), http.MethodPatch, attachments+"/"+one.Metadata.Name+"/status", attached, nil)
			if err != nil {
				log.Print(err)
				again = time.After(time.Second)
			}
		}
		select {
		case <-changed:
		case <-again:
		}
	}
}

// serveCSI is a driver's node plugin. Its few messages have only strings, so they
// travel as the unknown fields of an empty one.
func serveCSI(driver csiDriver, node string) error {
	if err := errors.Join(os.MkdirAll(path.Dir(driver.socket()), 0o750), os.RemoveAll(driver.socket())); err != nil {
		return err
	}
	listener, err := net.Listen("unix", driver.socket())
	if err != nil {
		return err
	}
	return grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		var request, answer emptypb.Empty
		if err := stream.RecvMsg(&request); err != nil {
			return err
		}
		method, _ := grpc.MethodFromServerStream(stream)
		fields, err := answerCSI(driver, path.Base(method), request.ProtoReflect().GetUnknown(), node)
		if err != nil {
			return err
		}
		var wire []byte
		for i, text := range fields {
			wire = protowire.AppendString(protowire.AppendTag(wire, protowire.Number(i+1), protowire.BytesType), text)
		}
		answer.ProtoReflect().SetUnknown(wire)
		return stream.SendMsg(&answer)
	})).Serve(listener)
}

// answerCSI returns the fields of the answer, from number 1 on.
func answerCSI(driver csiDriver, method string, request []byte, node string) ([]string, error) {
	const volume, publishTarget, unpublishTarget = 1, 4, 2
	switch method {
	case "GetInfo":
		return []string{"CSIPlugin", driver.name, driver.socket(), "1.0.0"}, nil
	case "NodeGetInfo":
		return []string{node}, nil
	case "NotifyRegistrationStatus", "NodeGetCapabilities":
		return nil, nil
	case "NodePublishVolume":
		return nil, driver.publish(stringField(request, volume), stringField(request, publishTarget))
	case "NodeUnpublishVolume":
		return nil, driver.unpublish(stringField(request, volume), stringField(request, unpublishTarget))
	}
	return nil, status.Error(codes.Unimplemented, method)
}

func stringField(message []byte, wanted protowire.Number) string {
	for {
		number, _, length := protowire.ConsumeField(message)
		if length < 0 {
			return ""
		}
		if number == wanted {
			text, _ := protowire.ConsumeString(message[protowire.SizeTag(number):])
			return text
		}
		message = message[length:]
	}
}
