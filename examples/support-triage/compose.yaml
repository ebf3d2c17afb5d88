# Needs Cotal's checkout in the directory `cotal`. The application's own services are in containers.yaml.
name: support
include: [cotal/include.yml]
