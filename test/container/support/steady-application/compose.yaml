name: steady
include: [cotal/include.yml]
