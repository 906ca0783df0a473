"""Writes a set of vectors, as rows of 32-bit floats: sets.py NAME QUERIES FILE. The queries come first."""

import gzip
import sys

import numpy

FASHION = "/usr/share/datasets/fashion-mnist"
DIMENSIONS = 384
CLUSTER_SIZE = 1000
BATCH = 10_000


def images(name):
    with gzip.open(f"{FASHION}/{name}-images-idx3-ubyte.gz") as file:
        return numpy.frombuffer(file.read(), "uint8", offset=16).reshape(-1, 784)


def clustered(count):
    """Each vector is one of the random centres, plus Gaussian noise of the same length."""
    random = numpy.random.default_rng(1)
    centres = random.standard_normal((max(1, count // CLUSTER_SIZE), DIMENSIONS), "float32")
    for start in range(0, count, BATCH):
        size = min(BATCH, count - start)
        noise = random.standard_normal((size, DIMENSIONS), "float32")
        yield centres[random.integers(len(centres), size=size)] + noise


name, queries, path = sys.argv[1:]
if name == "fashion":
    batches = [images("t10k")[: int(queries)], images("train")]
else:
    batches = clustered(int(queries) + int(name))
with open(path, "wb") as output:
    for batch in batches:
        batch.astype("float32").tofile(output)
