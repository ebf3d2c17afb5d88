"""Calls a publication as a model: `client BASE_URL` with the official client, and `page BASE_URL PORT` as Gradio's chat page."""
import os
import sys

mode, base_url, *rest = sys.argv[1:]
token = os.environ["A2A_TOKEN"]

if mode == "page":
    import gradio

    page = gradio.load_chat(base_url, model="support", token=token, concurrency_limit=None)
    page.launch(server_name="127.0.0.1", server_port=int(rest[0]))
else:
    from openai import OpenAI

    client = OpenAI(base_url=base_url, api_key=token)
    messages = []
    for text in ["python", "hold-python", "end"]:
        messages.append({"role": "user", "content": text})
        answer = client.chat.completions.create(model="support", messages=messages).choices[0].message.content
        messages.append({"role": "assistant", "content": answer})
        print(answer)
