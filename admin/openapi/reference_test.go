package openapi

import (
	"reflect"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/ostraka/ostraka/admin"
)

type folder struct {
	Remove   bool     `json:"remove"`
	Children []folder `json:"sub_folders"`
}

func TestReferenceUsesSourceComments(t *testing.T) {
	source := fstest.MapFS{"a/a.go": {Data: []byte(`package openapi
type folder struct {
	Remove bool // Remove the folder | its Children.
}
// set changes a folder.
func (s service) set() {}
var routes = []admin.Route{
	// Lists folders.
	wrap(admin.Get("folders", "admin:List", s.set)).If(true), // not about the next route
	admin.Post("folders", "admin:Set", s.set),
}`)}}
	response := reflect.TypeFor[*folder]()
	got, err := Reference([]admin.Route{
		{Method: "GET", Path: "folders", Response: response},
		{Method: "POST", Path: "folders", Response: response, Secret: true},
		{Method: "GET", Path: "undocumented", Action: "admin:Get", Response: response},
	}, source, "a")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"### GET folders\n\nLists folders.\n\n",
		"### POST folders\n\nChanges a folder.\n\n",
		"### GET undocumented\n\n- Permission: `admin:Get`\n",
		"(#routing): secret\n",
		"| `remove` | boolean | Remove the folder \\| its `sub_folders`. |\n",
		"| `sub_folders` | array of [openapi.folder](#openapifolder) |",
	} {
		if !strings.Contains(string(got), want) {
			t.Errorf("the reference does not contain %q:\n%s", want, got)
		}
	}
}
