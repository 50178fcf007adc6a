// Command encode prints objects as Go encodes them: protobuf in base64, a tab, and JSON. The objects are those on standard
// input, in JSON, one per line, or with `encode N` N random ones of each kind.
package main

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand"
	"os"
	"strconv"

	apiextensions "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/api/apitesting/fuzzer"
	metafuzzer "k8s.io/apimachinery/pkg/apis/meta/fuzzer"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/client-go/kubernetes/scheme"
)

var kinds = []schema.GroupVersionKind{
	{Version: "v1", Kind: "Binding"}, {Version: "v1", Kind: "ConfigMap"}, {Version: "v1", Kind: "Event"},
	{Version: "v1", Kind: "Namespace"}, {Version: "v1", Kind: "Node"}, {Version: "v1", Kind: "PersistentVolume"},
	{Version: "v1", Kind: "Pod"}, {Version: "v1", Kind: "Secret"}, {Version: "v1", Kind: "Service"},
	{Version: "v1", Kind: "ServiceAccount"}, {Group: "apps", Version: "v1", Kind: "Deployment"},
	{Group: "apps", Version: "v1", Kind: "DeleteOptions"}, {Group: "apps", Version: "v1", Kind: "StatefulSet"},
	{Group: "authorization.k8s.io", Version: "v1", Kind: "SubjectAccessReview"},
	{Group: "autoscaling", Version: "v1", Kind: "Scale"}, {Group: "autoscaling", Version: "v2", Kind: "HorizontalPodAutoscaler"},
	{Group: "batch", Version: "v1", Kind: "Job"}, {Group: "coordination.k8s.io", Version: "v1", Kind: "Lease"},
	{Group: "networking.k8s.io", Version: "v1", Kind: "Ingress"}, {Group: "policy", Version: "v1", Kind: "Eviction"},
	{Group: "rbac.authorization.k8s.io", Version: "v1", Kind: "Role"},
}

func main() {
	must(apiextensions.AddToScheme(scheme.Scheme))
	if len(os.Args) > 1 {
		number, err := strconv.Atoi(os.Args[1])
		must(err)
		printRandom(number)
		return
	}
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		object, _, err := scheme.Codecs.UniversalDeserializer().Decode(lines.Bytes(), nil, nil)
		must(err)
		printBoth(object)
	}
	must(lines.Err())
}

func printRandom(number int) {
	filler := fuzzer.FuzzerFor(metafuzzer.Funcs, rand.NewSource(1), serializer.NewCodecFactory(scheme.Scheme))
	for _, kind := range kinds {
		for range number {
			object, err := scheme.Scheme.New(kind)
			must(err)
			filler.Fill(object)
			object.GetObjectKind().SetGroupVersionKind(kind)
			printBoth(object)
		}
	}
}

// printBoth prints the JSON of the decoded message, because protobuf does not carry everything, such as empty lists.
func printBoth(object runtime.Object) {
	codec := protobuf.NewSerializer(scheme.Scheme, scheme.Scheme)
	data, err := runtime.Encode(codec, object)
	must(err)
	decoded, kind, err := codec.Decode(data, nil, nil)
	must(err)
	decoded.GetObjectKind().SetGroupVersionKind(*kind)
	text, err := json.Marshal(decoded)
	must(err)
	fmt.Printf("%s\t%s\n", base64.StdEncoding.EncodeToString(data), text)
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
