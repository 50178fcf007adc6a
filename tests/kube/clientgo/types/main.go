// Command types prints the table of the built-in types: what Go's struct tags say about protobuf and JSON, and what
// the API server's OpenAPI definitions say about apply. The arguments are the folder with the OpenAPI v3 documents,
// and kinds such as v1/Pod and apps/v1/Deployment.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	apiextensions "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes/scheme"
	apiregistration "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
	"k8s.io/kube-openapi/pkg/validation/spec"
)

// special are the types whose JSON is not an object with the fields of the struct.
var special = []string{
	"apiextensions.v1.JSON", "apiextensions.v1.JSONSchemaPropsOrArray", "apiextensions.v1.JSONSchemaPropsOrBool",
	"apiextensions.v1.JSONSchemaPropsOrStringArray", "intstr.IntOrString", "meta.v1.FieldsV1", "meta.v1.MicroTime",
	"meta.v1.Time", "resource.Quantity", "runtime.RawExtension",
}

var scalars = []reflect.Kind{reflect.Bool, reflect.Float64, reflect.Int32, reflect.Int64, reflect.String}

type table struct {
	Kinds  map[string]string            `json:"kinds"`
	Atomic []string                     `json:"atomic"`
	Types  map[string]map[string]string `json:"types"`

	definitions map[string]spec.Schema
}

func main() {
	must(apiextensions.AddToScheme(scheme.Scheme))
	must(apiregistration.AddToScheme(scheme.Scheme))
	t := table{map[string]string{}, []string{}, map[string]map[string]string{}, readDefinitions(os.Args[1])}
	for _, name := range os.Args[2:] {
		slash := strings.LastIndex(name, "/")
		version, err := schema.ParseGroupVersion(name[:slash])
		must(err)
		object, err := scheme.Scheme.New(version.WithKind(name[slash+1:]))
		must(err)
		t.Kinds[name[:slash]+" "+name[slash+1:]] = t.name(reflect.TypeOf(object).Elem())
	}
	slices.Sort(t.Atomic)
	text, err := json.Marshal(t)
	must(err)
	fmt.Println(string(text))
}

// readDefinitions returns the schemas of all OpenAPI documents in a folder.
func readDefinitions(folder string) map[string]spec.Schema {
	files, err := filepath.Glob(filepath.Join(folder, "*.json"))
	must(err)
	var merged struct {
		Components struct{ Schemas map[string]spec.Schema }
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		must(err)
		must(json.Unmarshal(text, &merged))
	}
	return merged.Components.Schemas
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// name returns a Go type as the table spells it, such as []core.v1.Container, and adds it to the table.
func (t *table) name(of reflect.Type) string {
	short := shortName(of)
	if slices.Contains(special, short) {
		return short
	}
	switch of.Kind() {
	case reflect.Pointer:
		return "*" + t.name(of.Elem())
	case reflect.Map:
		return "map[string]" + t.name(of.Elem())
	case reflect.Slice:
		_, message := reflect.New(of).Interface().(interface{ Marshal() ([]byte, error) })
		if message { // in protobuf a message with the items as field 1
			t.Types[short] = map[string]string{"": "1 []" + t.name(of.Elem())}
			return short
		}
		return "[]" + t.name(of.Elem())
	case reflect.Uint8:
		return "uint8"
	case reflect.Struct:
		if _, custom := reflect.New(of).Interface().(json.Marshaler); custom {
			panic(short + " has its own JSON form: teach the readers of the table about it")
		}
		if _, known := t.Types[short]; !known {
			t.Types[short] = map[string]string{}
			definition := t.definition(of)
			if definition.Extensions["x-kubernetes-map-type"] == "atomic" {
				t.Atomic = append(t.Atomic, short)
			}
			t.addFields(of, definition, t.Types[short], "")
		}
		return short
	}
	if !slices.Contains(scalars, of.Kind()) {
		panic("unexpected type " + of.String())
	}
	return of.Kind().String()
}

// shortName: k8s.io/api/core/v1.Pod -> core.v1.Pod, k8s.io/apimachinery/pkg/api/resource.Quantity -> resource.Quantity.
func shortName(of reflect.Type) string {
	parts := strings.Split(of.PkgPath(), "/")
	if last := len(parts) - 1; last > 0 && strings.HasPrefix(parts[last], "v") {
		return parts[last-1] + "." + parts[last] + "." + of.Name()
	}
	return parts[len(parts)-1] + "." + of.Name()
}

// addFields adds the fields of a struct. JSON has the fields of an embedded struct in the object around it, but protobuf
// in a message of its own: their numbers start with the one of that message. Without a number, 0, protobuf omits them.
func (t *table) addFields(of reflect.Type, definition spec.Schema, fields map[string]string, message string) {
	for field := range of.Fields() {
		tag, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		number := "0"
		if proto := strings.Split(field.Tag.Get("protobuf"), ","); len(proto) > 1 && message != "0." {
			number = message + proto[1]
		}
		switch {
		case tag == "-":
		case tag == "" && field.Anonymous:
			t.addFields(field.Type, definition, fields, number+".")
		default:
			words := append([]string{number, t.name(field.Type)}, jsonRules(options, tag, definition)...)
			fields[tag] = strings.Join(append(words, applyRules(definition.Properties[tag])...), " ")
		}
	}
}

func (t *table) definition(of reflect.Type) spec.Schema {
	name := of.PkgPath() + "." + of.Name()
	if model, ok := reflect.New(of).Interface().(interface{ OpenAPIModelName() string }); ok {
		name = model.OpenAPIModelName()
	}
	found, ok := t.definitions[name]
	if !ok {
		panic("no OpenAPI definition of " + name)
	}
	return found
}

func jsonRules(options, name string, definition spec.Schema) (words []string) {
	if !strings.Contains(options, "omitempty") {
		words = append(words, "always")
	}
	if strings.Contains(options, "omitzero") {
		words = append(words, "omitzero")
	}
	if slices.Contains(definition.Required, name) {
		words = append(words, "required")
	}
	return words
}

func applyRules(property spec.Schema) (words []string) {
	extensions := property.Extensions
	strategy, _ := extensions["x-kubernetes-patch-strategy"].(string)
	switch extensions["x-kubernetes-list-type"] {
	case "set":
		words = append(words, "set")
	case "map":
		keys := []string{}
		for _, key := range extensions["x-kubernetes-list-map-keys"].([]any) {
			keys = append(keys, key.(string))
		}
		words = append(words, "keys="+strings.Join(keys, ","))
	case nil:
		if key, ok := extensions["x-kubernetes-patch-merge-key"].(string); ok && strings.HasPrefix(strategy, "merge") {
			words = append(words, "keys="+key)
		} else if strings.HasPrefix(strategy, "merge") && property.Type.Contains("array") {
			words = append(words, "set")
		}
	}
	if extensions["x-kubernetes-map-type"] == "atomic" {
		words = append(words, "atomic")
	}
	if value, ok := property.Default.(string); ok && value != "" {
		words = append(words, "default="+value)
	}
	return words
}
