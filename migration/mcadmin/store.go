package mcadmin

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/feature/quota"
)

// This file contains the calls that map onto the admin API instead of IAM.

type bucketQuota struct {
	// Releases of mc differ in which of these two fields they use.
	Quota uint64 `json:"quota"`
	Size  uint64 `json:"size"`

	Rate     uint64 `json:"rate"`
	Requests uint64 `json:"requests"`
	Type     string `json:"quotatype,omitempty"`
}

func getQuota(c *call) (any, error) {
	if err := c.Admin.Authorize(c.r, c.Identity, "admin:GetQuotas"); err != nil {
		return nil, err
	}
	b, err := c.Engine.Objects.HeadBucket(c.r.Context(), c.query.Get("bucket"))
	if err != nil {
		return nil, err
	}
	if bytes := uint64(b.Config.Quota().Bytes); bytes > 0 {
		return bucketQuota{Quota: bytes, Size: bytes, Type: "hard"}, nil
	}
	return bucketQuota{}, nil
}

func setQuota(c *call) (any, error) {
	var q bucketQuota
	if err := c.decode(&q, false); err != nil {
		return nil, err
	}
	name, bytes := c.query.Get("bucket"), cmp.Or(q.Size, q.Quota)
	details := map[string]string{"bucket": name, "quota_bytes": strconv.FormatUint(bytes, 10)}
	return nil, c.Change("admin:SetQuota", details, false, func(ctx context.Context) error {
		if err := c.Admin.Authorize(c.r, c.Identity, "admin:SetQuota"); err != nil {
			return err
		}
		if q.Rate != 0 || q.Requests != 0 || cmp.Or(q.Type, "hard") != "hard" || bytes > math.MaxInt64 {
			return invalid.Errorf("Only hard quotas on bucket size are supported, and the quota must be less than 8 EiB.")
		}
		return quota.New(c.Env).SetBucket(ctx, name, int64(bytes))
	})
}

type driveInfo struct {
	Endpoint  string `json:"endpoint"`
	Path      string `json:"path"`
	State     string `json:"state"`
	Total     uint64 `json:"totalspace"`
	Used      uint64 `json:"usedspace"`
	Available uint64 `json:"availspace"`
	Pool      int    `json:"pool_index"`
	Set       int    `json:"set_index"`
	Index     int    `json:"disk_index"`
}

type nodeInfo struct {
	State    string            `json:"state"`
	Endpoint string            `json:"endpoint"`
	Uptime   int64             `json:"uptime,omitempty"`
	Version  string            `json:"version"`
	Network  map[string]string `json:"network"`
	Drives   []driveInfo       `json:"drives"`
	Pool     int               `json:"poolNumber"`
	Pools    []int             `json:"poolNumbers"`
}

// serverInfo describes the store as one pool with one erasure set.
func serverInfo(c *call) (any, error) {
	if err := c.Admin.Authorize(c.r, c.Identity, "admin:GetInfo"); err != nil {
		return nil, err
	}
	o, err := c.Admin.Overview(c.r)
	if err != nil {
		return nil, err
	}
	nodes := slices.DeleteFunc(o.Nodes, func(n adminapi.NodeStatus) bool { return len(n.Members) == 0 })
	if len(nodes) == 0 {
		nodes = []adminapi.NodeStatus{{Address: c.r.Host, State: "alive", Self: true, Version: o.Version}}
	}
	servers, network, index := []nodeInfo{}, map[string]string{}, 0
	for _, n := range nodes {
		s := nodeInfo{State: "offline", Endpoint: cmp.Or(n.S3, n.Address), Version: n.Version, Network: network, Pool: 1, Pools: []int{1}}
		if n.State == "alive" && n.Unreachable == "" {
			s.State = "online"
		}
		if network[s.Endpoint] = s.State; n.Self {
			s.Uptime = int64(o.Uptime)
		}
		for _, d := range o.Drives {
			state := "offline"
			if d.IsOnline() {
				state = "ok"
			}
			if d.Node == n.Name && d.Role != "none" && d.Role != "retired" {
				s.Drives = append(s.Drives, driveInfo{Endpoint: d.Path, Path: d.Path, State: state, Total: d.Total,
					Used: d.Total - min(d.Free, d.Total), Available: d.Free, Index: index})
				index++
			}
		}
		servers = append(servers, s)
	}
	parity := func(profile string) int {
		_, m, _ := strings.Cut(profile, "+")
		n, _ := strconv.Atoi(m) // A profile has the form k+m.
		return n
	}
	info := map[string]any{
		"mode": "online", "region": o.Region, "deploymentID": o.Cluster, "servers": servers, "buckets": map[string]int{"count": o.Buckets},
		"backend": map[string]any{"backendType": "Erasure", "onlineDisks": o.Online, "offlineDisks": o.Members - o.Online,
			"standardSCParity": parity(o.Profile), "rrSCParity": parity(o.Reduced), "totalSets": []int{1}, "totalDrivesPerSet": []int{o.Members}},
	}
	var arns []string
	for _, target := range c.Targets.List() {
		if target.Account == c.account {
			arns = append(arns, target.MinIOARN())
		}
	}
	if len(arns) > 0 {
		info["sqsARN"] = arns
	}
	if !o.Ready {
		info["mode"] = "offline"
	}
	if usage, known := c.Engine.Objects.KnownUsage(c.r.Context()); known {
		var objects, versions, bytes int64
		for _, b := range usage.Buckets {
			objects, versions, bytes = objects+b.Objects, versions+b.Versions, bytes+b.Bytes
		}
		info["objects"], info["versions"] = map[string]int64{"count": objects}, map[string]int64{"count": versions}
		info["usage"] = map[string]int64{"size": bytes}
	}
	return info, nil
}
