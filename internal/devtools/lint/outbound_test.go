package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"regexp"
	"strings"
	"testing"
)

// ownDialers lists the files and directories that may connect without package outbound.
var ownDialers = map[string]string{
	"internal/outbound":                "implements the rule",
	"integration":                      "tests the binary from outside",
	"auth/iam/directory/directorytest": "supports tests",
	"internal/rpc/rpctest":             "supports tests",
	"internal/bench":                   "generates load, with settings that its results depend on",
	"internal/config/network.go":       "connects the nodes of a cluster",
	"cluster/trust":                    "connects the nodes of a cluster",
	"feature/backup/staged.go":         "checks that the nodes of a cluster are stopped",
	"recovery/repair/databases.go":     "checks that the nodes of a cluster are stopped",
}

// withoutSuite lists the packages that use package outbound, but do not call an outside
// service on behalf of a server.
var withoutSuite = map[string]string{
	"admin/client":                  "calls Ostraka itself",
	"internal/rollout":              "calls Ostraka itself",
	"cmd/ostraka/internal/cli":      "runs commands in the foreground, which print an error and exit",
	"cmd/ostraka/internal/recovery": "runs commands in the foreground, which print an error and exit",
	"cmd/ostraka/internal/serve":    "calls Ostraka itself",
}

// connector matches the names that connect, or create a transport, without package outbound.
var connector = regexp.MustCompile(`^(http\.(DefaultClient|Get|Head|Post|PostForm)|\w+\.DefaultTransport|` +
	`(net|tls|ldap|smtp|amqp)\.Dial(er|Timeout|TCP|TLS|URL|WithDialer)?|smtp\.SendMail)$`)

// findConnector returns the first expression of a file that connects without package outbound, or "".
func findConnector(file *ast.File) (found string) {
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.SelectorExpr:
			if name := types.ExprString(n); connector.MatchString(name) {
				found = name
			}
		case *ast.CallExpr:
			if name := types.ExprString(n); name == "new(http.Transport)" || name == "new(http.Client)" {
				found = name
			}
		case *ast.CompositeLit:
			name := types.ExprString(n.Type)
			if name == "http.Transport" || name == "http.Client" && !setsTransport(n) {
				found = name + "{}"
			}
		}
		return found == ""
	})
	return found
}

func setsTransport(client *ast.CompositeLit) bool {
	for _, element := range client.Elts {
		if field, ok := element.(*ast.KeyValueExpr); ok && types.ExprString(field.Key) == "Transport" {
			return true
		}
	}
	return false
}

func parseGo(t *testing.T, name, text string) *ast.File {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func TestConnectionsAreOpenedByPackageOutbound(t *testing.T) {
	needed := map[string]bool{}
	eachGoFile(t, func(name, text string) {
		if strings.HasSuffix(name, "_test.go") || strings.Contains(name, "/testdata/") {
			return
		}
		found := findConnector(parseGo(t, name, text))
		if found == "" {
			return
		}
		for exempt := name; exempt != "."; exempt = path.Dir(exempt) {
			if ownDialers[exempt] != "" {
				needed[exempt] = true
				return
			}
		}
		t.Errorf("%s uses %s: use outbound.NewTransport or outbound.DialFunc instead", name, found)
	})
	for exempt := range ownDialers {
		if !needed[exempt] {
			t.Errorf("%s no longer needs its entry in ownDialers", exempt)
		}
	}
}

// A package needs one run of the suite for each place where it creates a transport, and one more if
// it also connects with another protocol.
func TestEveryClientRunsTheOutboundSuite(t *testing.T) {
	transports := map[string]int{}
	otherProtocols := map[string]int{}
	runs := map[string]int{}
	eachGoFile(t, func(name, text string) {
		dir := path.Dir(name)
		switch {
		case strings.HasSuffix(name, "_test.go"):
			runs[dir] += strings.Count(text, "outboundtest.Run(")
		case strings.Contains(text, `"`+Module+`/internal/outbound"`):
			transports[dir] += strings.Count(text, "outbound.NewTransport(")
			if strings.Contains(text, ".Connect(") {
				otherProtocols[dir] = 1
			}
		}
	})
	for dir, n := range transports {
		if clients := n + otherProtocols[dir]; runs[dir] < clients && withoutSuite[dir] == "" {
			t.Errorf("%s has %d clients of outside services, but its tests call outboundtest.Run in %d places", dir, clients, runs[dir])
		}
	}
}

func TestFindConnector(t *testing.T) {
	for expression, want := range map[string]string{
		"&http.Transport{}":              "http.Transport{}",
		"new(http.Transport)":            "new(http.Transport)",
		"http.DefaultTransport":          "http.DefaultTransport",
		"&http.Client{Timeout: 1}":       "http.Client{}",
		"http.Get(url)":                  "http.Get",
		"(&net.Dialer{}).DialContext":    "net.Dialer",
		"ldap.DialURL(url)":              "ldap.DialURL",
		"&http.Client{Transport: other}": "",
		"[]struct{ a int }{{1}}":         "",
	} {
		if got := findConnector(parseGo(t, "x.go", "package x\nvar _ = "+expression)); got != want {
			t.Errorf("%s: got %q, want %q", expression, got, want)
		}
	}
}
