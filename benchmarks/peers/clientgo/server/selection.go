package main

import (
	"fmt"
	"net/url"
)

// selectedNode returns the number of the node that a request selects, the only selector that the server supports.
func selectedNode(query url.Values) (node int, ok bool) {
	_, err := fmt.Sscanf(query.Get("fieldSelector"), "spec.nodeName=node-%d", &node)
	return node, err == nil
}

// onNode returns those chunks from i up to j whose pod is on the node. The number of pods is a multiple of nodes.
func (c chunks) onNode(node, i, j int) []byte {
	var found []byte
	for ; i < j; i++ {
		if i%nodes == node {
			found = append(found, c.run(i, i+1)...)
		}
	}
	return found
}
