# The values with which ../generate.sh renders objects.yaml from the chart.
proxy: {enabled: true}
