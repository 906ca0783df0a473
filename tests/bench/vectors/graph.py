"""Measures hnswlib on one thread, and prints JSON: graph.py FILE QUERIES DIMENSIONS METRIC M EF_CONSTRUCTION."""

import json
import sys
import time

import hnswlib
import numpy

HITS = 10

path, query_count, dimensions, metric, links, effort = sys.argv[1:]
rows = numpy.fromfile(path, "float32").reshape(-1, int(dimensions))
queries = rows[: int(query_count)]
vectors = rows[int(query_count) :]

# These differ from the distances only by what is constant for a query.
squares = numpy.einsum("ij,ij->i", vectors, vectors)
ranks = -(vectors @ queries.T).T
if metric == "L2":
    ranks += squares / 2
elif metric == "COSINE":
    ranks /= numpy.sqrt(squares)
nearest = [set(numpy.argpartition(row, HITS)[:HITS]) for row in ranks]

index = hnswlib.Index(metric.lower(), int(dimensions))
index.init_index(len(vectors), M=int(links), ef_construction=int(effort))
index.set_num_threads(1)
start = time.process_time()
index.add_items(vectors)
build_ms = 1000 * (time.process_time() - start)

searches = []
for ef in [10, 40, 160, 640, 2560]:
    index.set_ef(ef)
    start = time.process_time()
    found, _ = index.knn_query(queries, HITS)
    query_ms = 1000 * (time.process_time() - start) / len(queries)
    recall = sum(len(best & set(row)) for best, row in zip(nearest, found)) / found.size
    searches.append({"ef": ef, "queryMs": query_ms, "recall": recall})
    if recall >= 0.999:
        break
print(json.dumps({"buildMs": build_ms, "searches": searches}))
