package rollout

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/kube"
)

// StatefulSets are the StatefulSets of one release of the chart.
type StatefulSets struct {
	API       *kube.Client
	Namespace string
	Names     []string // in the order in which their pods are replaced
}

// statefulSet and pod hold the fields of the Kubernetes resources that the controller reads.
type (
	statefulSet struct {
		Metadata struct{ Generation int64 }
		Spec     struct{ Replicas int }
		Status   struct {
			ObservedGeneration int64
			UpdateRevision     string
		}
	}
	pod struct {
		Metadata struct {
			Name, UID, DeletionTimestamp string
			Labels                       map[string]string
		}
		Status struct {
			PodIP             string
			Conditions        []struct{ Type, Status string }
			ContainerStatuses []struct{ RestartCount int }
		}
	}
)

func (s *StatefulSets) setPath(name string) string {
	return "/apis/apps/v1/namespaces/" + s.Namespace + "/statefulsets/" + name
}

func (s *StatefulSets) corePath(resource string) string {
	return "/api/v1/namespaces/" + s.Namespace + "/" + resource
}

// Pods implements Workload.
func (s *StatefulSets) Pods(ctx context.Context) (pods []Pod, err error) {
	for _, name := range s.Names {
		var set statefulSet
		if err := s.API.Do(ctx, http.MethodGet, s.setPath(name), nil, &set); err != nil {
			return nil, err
		}
		if set.Status.ObservedGeneration < set.Metadata.Generation {
			return nil, fmt.Errorf("the latest change to StatefulSet %s has not been processed by Kubernetes yet", name)
		}
		var list struct{ Items []pod }
		selected := s.corePath("pods?labelSelector=" + url.QueryEscape("ostraka/set="+name))
		if err := s.API.Do(ctx, http.MethodGet, selected, nil, &list); err != nil {
			return nil, err
		}
		if len(list.Items) != set.Spec.Replicas {
			return nil, fmt.Errorf("found %d pods, but StatefulSet %s needs %d", len(list.Items), name, set.Spec.Replicas)
		}
		for _, p := range slices.Backward(list.Items) {
			pods = append(pods, p.summary(set.Status.UpdateRevision))
		}
	}
	return pods, nil
}

func (p pod) summary(revision string) Pod {
	m := p.Metadata
	out := Pod{
		Name: m.Name, UID: m.UID, IP: p.Status.PodIP,
		Outdated: m.Labels["controller-revision-hash"] != revision, Terminating: m.DeletionTimestamp != "",
	}
	for _, c := range p.Status.Conditions {
		out.Ready = out.Ready || c.Type == "Ready" && c.Status == "True"
	}
	for _, c := range p.Status.ContainerStatuses {
		out.Restarts += c.RestartCount
	}
	return out
}

type object = map[string]any

// Delete implements Workload. It fails if the pod has been recreated.
func (s *StatefulSets) Delete(ctx context.Context, p Pod) error {
	options := object{"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": object{"uid": p.UID}}
	return s.API.Do(ctx, http.MethodDelete, s.corePath("pods/"+p.Name), options, nil)
}

// CreateSecret creates a Secret with a random cluster secret, unless the Secret exists.
func (s *StatefulSets) CreateSecret(ctx context.Context, name string) error {
	secret := object{
		"apiVersion": "v1", "kind": "Secret", "metadata": object{"name": name},
		"stringData": object{"secret": "ostraka-" + rand.Text() + rand.Text()},
	}
	if err := s.API.Do(ctx, http.MethodPost, s.corePath("secrets"), secret, nil); !errs.Is(err, errs.Exists) {
		return err
	}
	return nil
}
